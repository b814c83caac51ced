//! The sticky task assignor (Kafka's `StickyTaskAssignor`). Members keep their tasks, as far as all get the same number. Then a member that had the
//! standby task gets it, and then the least loaded process. Standby tasks go to other processes than the active one.

#![forbid(unsafe_code)]

use super::tasks::{Role, Task, Tasks, tasks_in};
use super::topology::ConfiguredSubtopology;
use crate::collections::HashMap;
use loglane_protocol::StrBytes;
use std::collections::{BTreeMap, BTreeSet};

/// A member as the assignor sees it.
pub(super) struct MemberSpec<'a> {
    /// Members of one process share its memory and its disk: a task is there once.
    pub(super) process: &'a StrBytes,
    /// What it should have had until now.
    pub(super) before: &'a Tasks,
}

/// The tasks of each member. `standbys` is how many processes are to follow each task that has state.
pub(super) fn assign(
    members: &[MemberSpec<'_>],
    subtopologies: &BTreeMap<StrBytes, ConfiguredSubtopology>,
    standbys: usize,
) -> Vec<Tasks> {
    if members.is_empty() {
        return Vec::new();
    }
    let tasks = |is_wanted: &dyn Fn(&ConfiguredSubtopology) -> bool| {
        let subtopologies = subtopologies.iter().filter(|(_, subtopology)| is_wanted(subtopology));
        subtopologies
            .flat_map(|(name, subtopology)| {
                (0..subtopology.tasks).map(|partition| (name.clone(), partition))
            })
            .collect::<Vec<Task>>()
    };
    let (active, stateful) = (tasks(&|_| true), tasks(&|subtopology| subtopology.is_stateful));
    let total = active.len() + stateful.len() * standbys;
    let mut shares = Assigner::new(members, active.len(), total);
    let (was_active, was_standby) =
        (previous_owners(members, Role::Active), previous_owners(members, Role::Standby));
    shares.assign_active(active, &was_active, &was_standby);
    if standbys > 0 {
        shares.assign_standby(stateful, standbys, &was_active, &was_standby);
    }
    shares.target.into_iter().map(|(target, _)| target).collect()
}

/// The members that had a task, by their places.
fn previous_owners(members: &[MemberSpec<'_>], role: Role) -> HashMap<Task, Vec<usize>> {
    let mut had: HashMap<Task, Vec<usize>> = HashMap::default();
    for (place, member) in members.iter().enumerate() {
        tasks_in(member.before, role).for_each(|task| had.entry(task).or_default().push(place));
    }
    had
}

/// How many tasks a member gets at most, so that all get the same number, or one more.
struct Quota {
    tasks: usize,
    members: usize,
    each: usize,
}

impl Quota {
    fn new(tasks: usize, members: usize) -> Quota {
        let each = if members == 0 { 0 } else { tasks.div_ceil(members) };
        Quota { tasks, members, each }
    }

    /// A member has so many tasks now. Once it has its share, the others share the rest.
    fn count(&mut self, tasks: usize) {
        if tasks == self.each && self.members > 0 {
            *self = Quota::new(self.tasks.saturating_sub(tasks), self.members - 1);
        }
    }
}

struct Assigner {
    /// The tasks of each member, and their number.
    target: Vec<(Tasks, usize)>,
    /// The process of each member.
    process_of: Vec<usize>,
    processes: Vec<Process>,
    of_active: Quota,
    of_all: Quota,
}

#[derive(Default)]
struct Process {
    members: Vec<usize>,
    tasks: BTreeSet<Task>,
}

impl Assigner {
    fn new(members: &[MemberSpec<'_>], active: usize, all: usize) -> Assigner {
        let mut places: HashMap<&StrBytes, usize> = HashMap::default();
        let mut processes: Vec<Process> = Vec::new();
        let mut process_of = Vec::with_capacity(members.len());
        for (member, MemberSpec { process, .. }) in members.iter().enumerate() {
            let place = *places.entry(process).or_insert_with(|| {
                processes.push(Process::default());
                processes.len() - 1
            });
            process_of.push(place);
            if let Some(process) = processes.get_mut(place) {
                process.members.push(member);
            }
        }
        Assigner {
            target: vec![(Tasks::new(), 0); members.len()],
            process_of,
            processes,
            of_active: Quota::new(active, members.len()),
            of_all: Quota::new(all, members.len()),
        }
    }

    fn assign_active(
        &mut self,
        mut tasks: Vec<Task>,
        was_active: &HashMap<Task, Vec<usize>>,
        was_standby: &HashMap<Task, Vec<usize>>,
    ) {
        // Tasks of one partition stay together.
        tasks.sort_by(|(a, one), (b, other)| (one, a).cmp(&(other, b)));
        for had in [was_active, was_standby] {
            tasks.retain(|task| {
                let before = had.get(task).and_then(|members| self.least_busy(members, None));
                let before = before.filter(|member| self.busy(*member) < self.of_active.each);
                before.is_none_or(|member| {
                    self.give(member, task, true);
                    false
                })
            });
        }
        // Partitions of a subtopology that are next to each other go to different processes.
        tasks.sort();
        for task in tasks {
            if let Some(member) = self.least_busy_of_all(None) {
                self.give(member, &task, true);
            }
        }
    }

    fn assign_standby(
        &mut self,
        mut tasks: Vec<Task>,
        count: usize,
        was_active: &HashMap<Task, Vec<usize>>,
        was_standby: &HashMap<Task, Vec<usize>>,
    ) {
        tasks.sort_by(|(a, one), (b, other)| (other, b).cmp(&(one, a)));
        let mut left = Vec::new();
        for task in tasks {
            let mut given = 0;
            while given < count {
                let before = [was_active, was_standby].into_iter().find_map(|had| {
                    let member = self.least_busy(had.get(&task)?, Some(&task))?;
                    (self.busy(member) < self.of_all.each).then_some(member)
                });
                let Some(member) = before else { break };
                self.give(member, &task, false);
                given += 1;
            }
            left.push((task, count - given));
        }
        left.sort_by(|(one, _), (other, _)| other.cmp(one));
        for (task, count) in left {
            for _ in 0..count {
                // There may be fewer processes than copies are wanted.
                let Some(member) = self.least_busy_of_all(Some(&task)) else { break };
                self.give(member, &task, false);
            }
        }
    }

    fn give(&mut self, member: usize, task: &Task, is_active: bool) {
        if let Some((target, count)) = self.target.get_mut(member) {
            let role = if is_active { Role::Active } else { Role::Standby };
            *count += usize::from(target.entry((role, task.0.clone())).or_default().insert(task.1));
        }
        let process = self.process_of.get(member).copied().unwrap_or_default();
        if let Some(process) = self.processes.get_mut(process) {
            process.tasks.insert(task.clone());
        }
        let busy = self.busy(member);
        if is_active {
            self.of_active.count(busy);
        }
        self.of_all.count(busy);
    }

    /// How many tasks a member has.
    fn busy(&self, member: usize) -> usize {
        self.target.get(member).map_or(0, |(_, count)| *count)
    }

    /// The tasks of a process for each of its members, in parts of a million.
    fn load(&self, process: &Process) -> usize {
        process.tasks.len() * 1_000_000 / process.members.len().max(1)
    }

    /// Of these members one that has little to do, and whose process does not have the task.
    fn least_busy(&self, members: &[usize], without: Option<&Task>) -> Option<usize> {
        let loads = members.iter().filter_map(|member| {
            let process = self.processes.get(*self.process_of.get(*member)?)?;
            let has_it = without.is_some_and(|task| process.tasks.contains(task));
            (!has_it).then(|| (self.load(process), self.busy(*member), *member))
        });
        loads.min().map(|(_, _, member)| member)
    }

    fn least_busy_of_all(&self, without: Option<&Task>) -> Option<usize> {
        let free = self
            .processes
            .iter()
            .filter(|process| without.is_none_or(|task| !process.tasks.contains(task)));
        let process = free.min_by_key(|process| self.load(process))?;
        process.members.iter().copied().min_by_key(|member| self.busy(*member))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subtopologies(
        subtopologies: &[(&'static str, i32, bool)],
    ) -> BTreeMap<StrBytes, ConfiguredSubtopology> {
        let subtopologies = subtopologies.iter();
        subtopologies
            .map(|(id, tasks, is_stateful)| {
                ((*id).into(), ConfiguredSubtopology { tasks: *tasks, is_stateful: *is_stateful })
            })
            .collect()
    }

    /// Assigns again with what came out before; each letter is a process.
    fn again(
        processes: &[&'static str],
        before: &[Tasks],
        subtopologies: &BTreeMap<StrBytes, ConfiguredSubtopology>,
        standbys: usize,
    ) -> Vec<Tasks> {
        let nothing = Tasks::default();
        let processes: Vec<StrBytes> = processes.iter().map(|name| (*name).into()).collect();
        let members = processes.iter().enumerate().map(|(place, process)| MemberSpec {
            process,
            before: before.get(place).unwrap_or(&nothing),
        });
        let shares = assign(&members.collect::<Vec<_>>(), subtopologies, standbys);
        let tasks: usize = subtopologies
            .values()
            .map(|subtopology| subtopology.tasks.unsigned_abs() as usize)
            .sum();
        let all: BTreeSet<_> = shares.iter().flat_map(active).collect();
        assert_eq!(all.len(), tasks, "each task has one worker");
        assert_eq!(shares.iter().map(|share| active(share).len()).sum::<usize>(), tasks);
        for (share, process) in shares.iter().zip(&processes) {
            let others = shares.iter().zip(&processes).filter(|(_, other)| *other == process);
            let all: Vec<_> = others.flat_map(|(share, _)| active(share)).collect();
            assert!(standby(share).iter().all(|task| !all.contains(task)), "twice in a process");
        }
        shares
    }

    fn active(share: &Tasks) -> BTreeSet<Task> {
        tasks_in(share, Role::Active).collect()
    }

    fn standby(share: &Tasks) -> BTreeSet<Task> {
        tasks_in(share, Role::Standby).collect()
    }

    fn counts(shares: &[Tasks]) -> Vec<(usize, usize)> {
        shares.iter().map(|share| (active(share).len(), standby(share).len())).collect()
    }

    #[test]
    fn tasks_are_shared_out_evenly_and_stay_where_they_were() {
        let subtopologies = subtopologies(&[("0", 6, false), ("1", 4, true)]);
        let first = again(&["a", "b"], &[], &subtopologies, 0);
        assert_eq!(counts(&first), [(5, 0), (5, 0)]);
        assert_eq!(again(&["a", "b"], &first, &subtopologies, 0), first);
        let more = again(&["a", "b", "c"], &first, &subtopologies, 0);
        let mut sizes = counts(&more);
        sizes.sort_unstable();
        assert_eq!(sizes, [(3, 0), (3, 0), (4, 0)]);
        let kept = more
            .iter()
            .zip(&first)
            .map(|(now, before)| active(now).intersection(&active(before)).count());
        assert!(kept.sum::<usize>() >= 6, "nobody loses more than it has to: {more:?}");
        // Two threads of one process have twice the work of one.
        assert_eq!(
            counts(&again(&["a", "a", "b"], &[], &subtopologies, 0))
                .iter()
                .map(|(active, _)| active)
                .max(),
            Some(&4)
        );
    }

    #[test]
    fn standby_tasks_are_in_other_processes_and_become_active_when_a_worker_leaves() {
        let subtopologies = subtopologies(&[("0", 4, false), ("1", 4, true)]);
        let first = again(&["a", "b"], &[], &subtopologies, 1);
        assert_eq!(first.iter().map(|share| standby(share).len()).sum::<usize>(), 4);
        let stateful = |share: &Tasks| {
            active(share).iter().filter(|(subtopology, _)| subtopology.as_str() == "1").count()
        };
        assert_eq!(standby(&first[0]).len(), stateful(&first[1]));
        assert_eq!(again(&["a", "b"], &first, &subtopologies, 1), first);
        let alone = again(&["a"], &first, &subtopologies, 1);
        assert_eq!(counts(&alone), [(8, 0)]);
        // As many copies as there are processes for.
        let many = again(&["a", "b", "c", "c"], &[], &subtopologies, 5);
        assert_eq!(many.iter().map(|share| standby(share).len()).sum::<usize>(), 8);
    }
}
