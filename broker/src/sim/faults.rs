//! What goes wrong in a life. Each fault lasts for a while, so several are there at once.

#![forbid(unsafe_code)]

use super::brokers::{CAPACITY, DIR, Node};
use super::checker::batches;
use super::clients::{COMPACTED, UNCLEAN, any_broker};
use super::network::{BROKERS, NODES};
use super::producers::produce_some;
use super::quorum::SESSION_TIMEOUT;
use super::scheduler::{Key, notify, sleep};
use super::{World, ms, world};
use loglane::io::{Disk, EntryKind, OpenMode};
use loglane_protocol::messages::BrokerId;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// No fault lasts longer.
pub(super) const DURATION_MAX: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fault {
    /// An administrator has another replica elected.
    Election,
    /// An administrator moves a partition to two or three of the brokers.
    Reassignment,
    ControlledShutdown,
    /// The other controller becomes active, and the old one may fall silent.
    ControllerFailover,
    LateMetadata,
    /// Responses are lost with their connections, and the controller gets requests twice.
    LostResponses,
    OneWayPartition,
    /// A broker reaches only its clients.
    Isolation,
    /// As by SIGSTOP.
    Pause,
    Kill,
    PowerCut,
    /// All brokers lose their power.
    Blackout,
    SlowDisk,
    FullDisk,
    /// The victim returns with an empty disk.
    WipedDisk,
    /// The victim returns with a flipped bit in a segment, or without one of its logs.
    DamagedDisk,
    /// A broker misses some records of a topic with unclean elections, and returns when the others are down.
    UncleanElection,
    /// A leader dies with uncommitted records. It returns when the victim has copied the log anew, which is compacted by then.
    LongAbsence,
}

use Fault::*;

pub(super) const FAULTS: [Fault; 18] = [
    Election,
    Reassignment,
    ControlledShutdown,
    ControllerFailover,
    LateMetadata,
    LostResponses,
    OneWayPartition,
    Isolation,
    Pause,
    Kill,
    PowerCut,
    Blackout,
    SlowDisk,
    FullDisk,
    WipedDisk,
    DamagedDisk,
    UncleanElection,
    LongAbsence,
];

impl World {
    pub(super) fn inject(&self, fault: Fault) {
        let time = ms(self.below(DURATION_MAX.as_millis() as u64));
        let node =
            if matches!(fault, WipedDisk | DamagedDisk) { self.plan.victim } else { any_broker() };
        let machine = self.node(node, |it| it.machine.clone());
        tracing::info!(node, ?time, "fault: {fault:?}");
        self.seen.borrow_mut().faults += 1;
        match fault {
            Election | Reassignment => self.quorum(|quorum| {
                let place = self.index(quorum.partitions.len());
                let mut target = quorum.partitions[place].replicas();
                if fault == Reassignment {
                    target = BROKERS.map(|node| BrokerId(node as i32)).into();
                }
                let by = 1 + self.index(target.len() - 1);
                target.rotate_left(by);
                if fault == Reassignment {
                    target.truncate(2 + self.index(2));
                }
                quorum.reassign(place, &target);
                quorum.elect_preferred(place);
            }),
            ControlledShutdown => {
                self.node(node, |it| it.is_stopping = true);
                notify(Key::Supervisor(node));
            }
            ControllerFailover => {
                let old = self.quorum.borrow().leader.0;
                self.quorum(|quorum| quorum.fail_over());
                if self.one_in(2) {
                    BROKERS.iter().for_each(|broker| self.block(old, *broker, time));
                }
                // Without other faults, all brokers are back when their fetches of metadata have timed out.
                if self.plan.fault_count == 1 {
                    sleep(SESSION_TIMEOUT + ms(1_200));
                    let is_fenced =
                        |node: &usize| !self.quorum.borrow().is_active(BrokerId(*node as i32));
                    if let Some(node) = BROKERS.into_iter().find(is_fenced) {
                        self.violate(format!(
                            "broker {node} is fenced, though a controller is active"
                        ));
                    }
                }
            }
            LateMetadata => self.metadata_late_until.borrow_mut()[node] = self.now.get() + time,
            LostResponses => {
                self.network.borrow_mut().loss = (self.now.get() + time, 2 + self.below(10))
            }
            OneWayPartition => {
                let mut ends = [node, self.index(NODES)];
                ends.rotate_left(self.index(2));
                // A broker always reaches itself.
                if ends[0] != ends[1] {
                    self.block(ends[0], ends[1], time);
                }
            }
            Isolation => {
                for other in (1..NODES).filter(|other| *other != node) {
                    self.block(node, other, time);
                    self.block(other, node, time);
                }
            }
            Pause => self.node(node, |it| {
                it.process
                    .iter()
                    .for_each(|process| process.paused_until.set(self.now.get() + time));
            }),
            Kill => self.crash(node, false, time),
            PowerCut if self.one_in(2) => machine.cut_power_after(self.below(30)),
            PowerCut => self.crash(node, true, time),
            Blackout => {
                BROKERS.iter().for_each(|node| self.crash(*node, true, ms(self.below(3_000))))
            }
            SlowDisk => {
                machine.stall(true);
                self.later(time / 4, move || machine.stall(false));
            }
            FullDisk => {
                machine.set_capacity(0);
                self.later(time, move || machine.set_capacity(CAPACITY));
            }
            WipedDisk => {
                self.lose_power_before_data(time);
                let formatted = Node::format(self, node);
                self.node(node, |it| it.machine = formatted.machine);
            }
            DamagedDisk => {
                // After a crash, recovery writes the recent records again from the journal, which mends them. A clean stop leaves no journal.
                if !self.one_in(4) {
                    self.node(node, |it| {
                        (it.is_stopping, it.down_until) = (true, self.now.get() + ms(1_500))
                    });
                    notify(Key::Supervisor(node));
                    sleep(ms(1_000));
                }
                self.lose_power_before_data(time);
                self.damage(node);
            }
            UncleanElection => self.elect_uncleanly(time),
            LongAbsence => self.keep_a_leader_away(time),
        }
    }

    fn elect_uncleanly(&self, time: Duration) {
        let settings = [("unclean.leader.election.enable", "true"), ("retention.ms", "1000")];
        let _ = self.quorum(|quorum| quorum.create_topic(UNCLEAN, 1, &settings));
        let lagging = 1 + (self.plan.victim + self.index(2)) % BROKERS.len();
        produce_some(self.below(3));
        self.crash(lagging, false, ms(60_000));
        produce_some(5);
        if self.one_in(2) {
            // The records expire, and the victim gets an empty log that begins behind them.
            sleep(ms(4_000));
            self.inject(WipedDisk);
            sleep(DURATION_MAX);
        }
        for node in BROKERS.into_iter().filter(|node| *node != lagging) {
            self.crash(node, false, time.max(ms(3_000)));
        }
        self.node(lagging, |it| it.down_until = Duration::ZERO);
    }

    fn keep_a_leader_away(&self, time: Duration) {
        let leader = self.quorum.borrow().partition(COMPACTED, 0).map(|state| state.leader.0);
        let leader = leader.and_then(|id| usize::try_from(id).ok()).unwrap_or_else(any_broker);
        let others = BROKERS.into_iter().filter(|node| *node != leader);
        let third = others.clone().find(|node| *node != self.plan.victim);
        let Some(third) = third.filter(|_| leader != self.plan.victim) else { return };
        others.for_each(|other| self.block(other, leader, ms(1_000)));
        sleep(ms(1_000));
        self.crash(leader, false, ms(60_000));
        sleep(ms(6_000));
        self.inject(WipedDisk);
        sleep(DURATION_MAX + ms(1_000));
        // The victim is elected.
        self.crash(third, false, time.max(ms(4_000)));
        self.node(leader, |it| it.down_until = self.now.get() + ms(2_500));
    }

    /// Cuts the power of the victim, and in one of three cases that of all brokers.
    fn lose_power_before_data(&self, time: Duration) {
        let is_blackout = self.one_in(3);
        for node in BROKERS.into_iter().filter(|node| is_blackout || *node == self.plan.victim) {
            self.crash(node, true, if is_blackout { ms(self.below(4_000)) } else { time });
        }
        self.has_lost_data.set(true);
    }

    fn damage(&self, node: usize) {
        let machine = self.node(node, |it| it.machine.clone());
        let (disk, quorum) = (machine.disk(), self.quorum.borrow());
        let log =
            Path::new(DIR).join(quorum.partitions[self.index(quorum.partitions.len())].name());
        let Ok(files) = disk.list(&log) else { return };
        let segments =
            files.iter().filter(|file| file.kind == EntryKind::File && file.name.ends_with(".log"));
        let mut segments: Vec<PathBuf> = segments.map(|file| log.join(&file.name)).collect();
        segments.sort();
        if segments.is_empty() || self.one_in(5) {
            tracing::info!("{} is removed", log.display());
            disk.remove_dir_all(&log).and_then(|()| disk.sync_dir(Path::new(DIR))).unwrap();
        } else {
            let from_it = &segments[self.index(segments.len())..];
            let segment = &from_it[0];
            let is_flipped =
                machine.flip_bit(segment, |at| has_moved_in_gap(disk.as_ref(), from_it, at));
            tracing::info!(is_flipped, "a bit of {}", segment.display());
        }
    }

    fn later(&self, time: Duration, run: impl FnOnce() + Send + 'static) {
        self.spawn(&world().process(), "fault", move || {
            sleep(time);
            run();
        });
    }
}

/// Whether a flip at this position of the first segment has moved a batch to offsets that compaction has freed. No checksum covers a base
/// offset, so the log is as valid as before, and nobody can find that.
fn has_moved_in_gap(disk: &dyn Disk, segments: &[PathBuf], at: u64) -> bool {
    let base = |path: &PathBuf| path.file_stem().unwrap().to_str().unwrap().parse::<i64>().unwrap();
    let Ok(file) = disk.open(&segments[0], OpenMode::Read) else { return false };
    let mut bytes = vec![0; file.len().unwrap() as usize];
    file.read_exact_at(&mut bytes, 0).unwrap();
    let mut headers = batches(&bytes).map(|(header, _)| header);
    let (mut position, mut free_from) = (0, base(&segments[0]));
    while let Some(header) = headers.next() {
        if (position..position + 8).contains(&at) {
            let free_to = headers.next().map(|next| next.base_offset).or(segments.get(1).map(base));
            return header.base_offset >= free_from && Some(header.next_offset()) <= free_to;
        }
        (position, free_from) = (position + header.total_bytes() as u64, header.next_offset());
    }
    false
}
