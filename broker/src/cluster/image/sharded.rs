//! A map whose copies share most of their memory. A change copies one shard, so that it stays cheap with 100,000 topics.

#![forbid(unsafe_code)]

use std::borrow::Borrow;
use std::collections::BTreeMap;
use std::sync::Arc;

const SHARDS: usize = 256;

type Shard<K, V> = Arc<BTreeMap<K, V>>;

#[derive(Clone)]
pub(super) struct Sharded<K, V>(Arc<Vec<Shard<K, V>>>);

impl<K, V> Default for Sharded<K, V> {
    fn default() -> Sharded<K, V> {
        Sharded(Arc::new(std::iter::repeat_n(Arc::default(), SHARDS).collect()))
    }
}

/// Keys that collide only share a tree, so any hash will do.
fn shard_of(key: &[u8]) -> usize {
    key.iter().fold(0_usize, |hash, byte| hash.wrapping_mul(31).wrapping_add((*byte).into()))
        % SHARDS
}

impl<K: Borrow<[u8]> + Ord + Clone, V: Clone> Sharded<K, V> {
    pub(super) fn get(&self, key: &[u8]) -> Option<&V> {
        self.0.get(shard_of(key))?.get(key)
    }

    /// Whether both are copies of one map that neither has changed.
    pub(super) fn is_same_as(&self, other: &Sharded<K, V>) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }

    /// All values, in no useful order.
    pub(super) fn values(&self) -> impl Iterator<Item = &V> {
        self.0.iter().flat_map(|shard| shard.values())
    }

    pub(super) fn insert(&mut self, key: K, value: V) -> Option<V> {
        self.shard_mut(key.borrow())?.insert(key, value)
    }

    pub(super) fn remove(&mut self, key: &[u8]) -> Option<V> {
        self.shard_mut(key)?.remove(key)
    }

    fn shard_mut(&mut self, key: &[u8]) -> Option<&mut BTreeMap<K, V>> {
        Arc::make_mut(&mut self.0).get_mut(shard_of(key)).map(Arc::make_mut)
    }
}
