//! The faults of one replica, and its way back into the ISR.
//!
//! ```text
//! damaged ─▶ offline ─▶ the leader has the records ─▶ discard ─▶ incomplete ─▶ caught up, in the ISR ─▶ online
//!    └─ the last copy ─▶ it leads, and serves what is whole
//! incomplete and elected all the same ─▶ it compares the logs of all replicas ─▶ the longest one leads
//! ```
//!
//! A replica is *incomplete* if it may lack committed records at its end: it was truncated for a repair, its log or its disk is gone,
//! or its directory is a copy. Followers would truncate to it, so it never leads before it knows that no other log is longer.
//! Nothing here waits, and nothing calls others.

#![forbid(unsafe_code)]

use super::replica_metadata::{Leader, Peer, ReplicaMetadata};
use crate::planted::{Bug, planted};
use loglane::{DamageTruncation, Offset};
use loglane_protocol::messages::BrokerId;
use std::collections::BTreeMap;
use std::path::PathBuf;

#[derive(Default)]
pub(super) struct Health {
    /// The first offset that is damaged.
    damage: Option<Offset>,
    is_incomplete: bool,
    /// Since it became incomplete, it has reached a leader's high watermark.
    has_caught_up: bool,
    /// A leader that lacks records has taken it into the ISR while it was offline, so that it can be elected.
    is_successor: bool,
    is_disk_full: bool,
    wants_offline: bool,
    is_withdrawn: bool,
    /// The epoch in which the metadata has it lead.
    leads_in: Option<i32>,
    peers: Vec<Peer>,
    /// Where the logs of peers end, as their fetches in that epoch have told.
    log_ends: BTreeMap<BrokerId, LogEnd>,
    /// Folders with the segments that a repair has discarded behind the damage.
    intact: Vec<PathBuf>,
    /// The leader has left offsets out since, which these segments may have.
    has_gap: bool,
    /// What the last response of a leader has told.
    pub(super) leaders_high_watermark: i64,
}

/// The end of a log. A later leader epoch counts more than a higher offset.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct LogEnd {
    /// The epoch of the last record, or −1.
    pub(crate) epoch: i32,
    pub(crate) offset: i64,
}

/// What a follower asks its leader for.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum FetchMode {
    /// The records behind its log.
    Append,
    /// The records that are damaged here. It discards its own only when the leader has shown that it has them.
    Probe(Offset),
    /// Nothing, because a fetch would bring it back into the ISR.
    Paused,
}

/// What a reader gets that has run into damage.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum AtDamage {
    /// Another replica is about to lead, so the reader tries again.
    Retry,
    /// Only a replica that is down may have the records. They must not be skipped.
    Refuse,
    /// No replica has the records. The reader goes on behind them.
    Skip,
}

/// What an incomplete replica does that the controller has elected.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) enum Recovery {
    /// These replicas have not told where their logs end.
    Wait(Vec<BrokerId>),
    /// This replica has a longer log. It joins the ISR, and is elected when this one goes offline.
    HandOver(BrokerId),
    Lead,
}

impl Health {
    pub(super) fn new(is_incomplete: bool) -> Health {
        let is_incomplete = is_incomplete && !planted(Bug::WipedBrokerLeads);
        Health { is_incomplete, ..Health::default() }
    }

    /// Takes over the state of the log, the disk and the metadata.
    pub(super) fn update(
        &mut self,
        damage: Option<Offset>,
        is_disk_full: bool,
        now: &ReplicaMetadata,
    ) {
        let damage = damage.filter(|_| !planted(Bug::DamageIgnored));
        let is_disk_full = is_disk_full && !planted(Bug::FullDiskKeepsLeading);
        (self.damage, self.is_disk_full) = (damage, is_disk_full);
        self.is_incomplete &= !(self.has_caught_up && now.is_in_isr);
        let follows_in_isr = now.is_in_isr && now.leader != Leader::Me;
        self.is_successor =
            self.is_incomplete && follows_in_isr && (self.is_successor || now.is_offline);
        let is_impaired = damage.is_some() || is_disk_full;
        self.wants_offline = now.can_go_offline
            && (is_impaired && now.is_replaceable()
                || self.is_incomplete && !self.is_successor && now.has_better_candidate());
        self.is_withdrawn = now.is_withdrawn();
        let leads_in = (now.leader == Leader::Me).then_some(now.leader_epoch);
        if std::mem::replace(&mut self.leads_in, leads_in) != leads_in {
            self.log_ends.clear();
        }
        self.peers.clone_from(&now.peers);
    }

    pub(super) fn is_healthy(&self) -> bool {
        self.damage.is_none() && !self.is_incomplete && !self.is_disk_full
    }

    pub(super) fn is_incomplete(&self) -> bool {
        self.is_incomplete
    }

    pub(super) fn wants_offline(&self) -> bool {
        self.wants_offline
    }

    pub(super) fn fetch_mode(&self) -> FetchMode {
        match self.damage {
            _ if self.is_disk_full && self.wants_offline => FetchMode::Paused,
            Some(offset) if self.is_withdrawn => FetchMode::Probe(offset),
            Some(_) if self.wants_offline => FetchMode::Paused,
            _ => FetchMode::Append,
        }
    }

    /// The log lacks committed records from now on. `damage` is what is left of that.
    pub(super) fn truncated(
        &mut self,
        truncation: Option<DamageTruncation>,
        damage: Option<Offset>,
    ) {
        (self.is_incomplete, self.has_caught_up, self.damage) = (true, false, damage);
        self.intact.extend(truncation.and_then(|truncation| truncation.intact));
    }

    /// It has appended what a leader sent.
    pub(super) fn copied(&mut self, has_caught_up: bool, has_gap: bool) {
        self.has_caught_up |= has_caught_up;
        self.has_gap |= has_gap && !self.intact.is_empty();
    }

    /// The folders of intact segments when the repair is over, and whether the log has all their records again.
    pub(super) fn take_intact(&mut self) -> (Vec<PathBuf>, bool) {
        match self.is_incomplete || self.damage.is_some() {
            true => (Vec::new(), false),
            false => {
                let is_copied = self.has_caught_up && !std::mem::take(&mut self.has_gap);
                (std::mem::take(&mut self.intact), is_copied)
            }
        }
    }

    /// A peer has fetched from this replica as from the leader of an epoch.
    pub(super) fn fetched(&mut self, by: BrokerId, leader_epoch: i32, end: LogEnd) {
        if self.leads_in == Some(leader_epoch) && self.peers.iter().any(|peer| peer.id == by) {
            self.log_ends.insert(by, end);
        }
    }

    pub(super) fn at_damage(&self, offset: Offset) -> AtDamage {
        let may_have =
            |peer: &&Peer| self.log_ends.get(&peer.id).is_none_or(|end| end.offset > offset.0);
        let mut holders = self.peers.iter().filter(may_have).peekable();
        if self.damage.is_none() || self.leads_in.is_none() || self.wants_offline {
            AtDamage::Retry
        } else if holders.peek().is_none() {
            AtDamage::Skip
        } else if holders.any(|peer| peer.is_live) {
            AtDamage::Retry
        } else {
            AtDamage::Refuse
        }
    }

    /// `None` unless it is incomplete and elected. After [`Recovery::Lead`] it counts as complete.
    pub(super) fn recover(&mut self, own: LogEnd) -> Option<Recovery> {
        if !self.is_incomplete || self.leads_in.is_none() || self.wants_offline {
            return None;
        }
        let has_told = |peer: &&Peer| self.log_ends.contains_key(&peer.id);
        let (told, silent): (Vec<&Peer>, Vec<&Peer>) = self.peers.iter().partition(has_told);
        if !silent.is_empty() && !told.iter().any(|peer| peer.is_electable) {
            return Some(Recovery::Wait(silent.iter().map(|peer| peer.id).collect()));
        }
        let ends = told.iter().filter_map(|peer| Some((self.log_ends.get(&peer.id)?, peer.id)));
        Some(match ends.max().filter(|(end, _)| **end > own) {
            Some((_, longest)) => Recovery::HandOver(longest),
            None => {
                self.is_incomplete = false;
                Recovery::Lead
            }
        })
    }
}
