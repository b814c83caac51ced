//! Hash tables. Their keys are random, so that clients cannot choose names that collide; in tests they are fixed, so that a seed replays
//! the order of iteration.

#![forbid(unsafe_code)]
#![allow(clippy::disallowed_types, reason = "this is the one place that may name them")]

#[cfg(not(test))]
type Keys = std::hash::RandomState;
#[cfg(test)]
type Keys = std::hash::BuildHasherDefault<std::hash::DefaultHasher>;

pub(crate) type HashMap<K, V> = std::collections::HashMap<K, V, Keys>;
pub(crate) type HashSet<T> = std::collections::HashSet<T, Keys>;
