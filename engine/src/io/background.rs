//! Threads of the engine. They leave signals to the host; and those whose work may take longer, such as
//! compaction and the search for bit rot, give way to those that callers wait for.

use std::io;
use std::mem::MaybeUninit;
use std::thread::{Builder, JoinHandle};

/// Signals that the CPU raises for an instruction of the thread itself. If a thread blocks one of them, the kernel ends
/// the process without calling the host's handler. A JVM uses them for its own code, which callbacks may run.
const OF_THE_THREAD: [libc::c_int; 6] =
    [libc::SIGSEGV, libc::SIGBUS, libc::SIGFPE, libc::SIGILL, libc::SIGTRAP, libc::SIGSYS];

/// Starts a thread on which no signal handler of the host runs: a signal that is sent to the process goes to one of the
/// host's own threads, or waits until the host takes it by `sigwait`.
pub(crate) fn start_thread<T: Send + 'static>(
    name: &str,
    run: impl FnOnce() -> T + Send + 'static,
) -> io::Result<JoinHandle<T>> {
    let _blocked = BlockedSignals::begin();
    Builder::new().name(name.to_owned()).spawn(run)
}

/// Blocks signals on the calling thread until it is dropped. Threads that are started meanwhile keep them blocked for good.
pub(crate) struct BlockedSignals {
    before: Option<libc::sigset_t>,
}

impl BlockedSignals {
    pub(crate) fn begin() -> BlockedSignals {
        let mut signals = MaybeUninit::<libc::sigset_t>::uninit();
        // SAFETY: fills the set that the pointer leads to.
        unsafe { libc::sigfillset(signals.as_mut_ptr()) };
        for signal in OF_THE_THREAD {
            // SAFETY: the set was filled above, and the number is a signal's.
            unsafe { libc::sigdelset(signals.as_mut_ptr(), signal) };
        }
        let mut before = MaybeUninit::<libc::sigset_t>::uninit();
        // SAFETY: reads the set that was filled above, and writes the old one to a place for it.
        let status = unsafe {
            libc::pthread_sigmask(libc::SIG_BLOCK, signals.as_ptr(), before.as_mut_ptr())
        };
        // SAFETY: the call wrote it, since it succeeded.
        let before = (status == 0).then(|| unsafe { before.assume_init() });
        BlockedSignals { before }
    }
}

impl Drop for BlockedSignals {
    fn drop(&mut self) {
        if let Some(before) = &self.before {
            // SAFETY: reads a set that the kernel wrote, and asks for no old one.
            unsafe { libc::pthread_sigmask(libc::SIG_SETMASK, before, std::ptr::null_mut()) };
        }
    }
}

/// `nice` for work that may take longer: of a core that is wanted by both, a shard gets nine parts, it one.
pub(crate) const NICE: i32 = 10;

/// What the thread runs in a row, ns, the most that Linux allows. A thread that wakes up with a shorter slice
/// takes the core at once; between equal ones it waits until a slice ends, some ms (Linux 6.12 and newer,
/// kernel/sched/fair.c `PREEMPT_SHORT`; older ones ignore the figure).
const SLICE_NS: u64 = 100_000_000;

/// Has the calling thread, and no other, give way to those that keep a host waiting: at once when they wake up,
/// and with a `nice` of at least so much. Refused, as in a sandbox, it goes on as it was.
pub(crate) fn give_way(nice: i32) {
    // Only ever up: down again is not for everyone.
    let nice = rustix::process::getpriority_process(None).map_or(nice, |now| now.max(nice));
    if let Err(error) = set(nice, SLICE_NS) {
        tracing::debug!("cannot lower the priority of a background thread: {error}");
    }
}

fn set(nice: i32, runtime_ns: u64) -> io::Result<()> {
    #[expect(clippy::cast_possible_truncation, reason = "48 bytes")]
    const SIZE: u32 = size_of::<libc::sched_attr>() as u32;
    let attributes = libc::sched_attr {
        size: SIZE,
        sched_policy: libc::SCHED_OTHER as u32,
        sched_flags: 0,
        sched_nice: nice,
        sched_priority: 0,
        sched_runtime: runtime_ns,
        sched_deadline: 0,
        sched_period: 0,
    };
    let (this_thread, no_flags) = (0, 0);
    // SAFETY: the kernel reads `size` bytes behind the pointer during the call, which is what it points to.
    let result = unsafe {
        libc::syscall(libc::SYS_sched_setattr, this_thread, &raw const attributes, no_flags)
    };
    if result == 0 { Ok(()) } else { Err(io::Error::last_os_error()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The signals that the calling thread blocks, as the kernel lists them: a bit for each number from 1 on.
    fn blocked() -> u64 {
        let status = std::fs::read_to_string("/proc/thread-self/status").unwrap();
        let line = status.lines().find_map(|line| line.strip_prefix("SigBlk:")).unwrap();
        u64::from_str_radix(line.trim(), 16).unwrap()
    }

    #[test]
    fn a_thread_of_the_engine_blocks_signals_and_who_starts_it_does_not() {
        let before = blocked();
        let of_thread = start_thread("test", blocked).unwrap().join().unwrap();
        assert_eq!(blocked(), before);
        let is_blocked = |signal: i32| of_thread & 1 << (signal - 1) != 0;
        assert!(
            [libc::SIGTERM, libc::SIGUSR1, libc::SIGALRM, libc::SIGCHLD].map(is_blocked)
                == [true; 4]
        );
        assert!(OF_THE_THREAD.map(is_blocked) == [false; 6]);
    }

    #[test]
    fn a_thread_that_gives_way_is_niced_and_its_neighbours_are_not() {
        let nice = || rustix::process::getpriority_process(None).unwrap();
        let before = nice();
        let given = std::thread::spawn(move || {
            give_way(NICE);
            nice()
        });
        assert_eq!(given.join().unwrap(), NICE.max(before));
        assert_eq!(nice(), before);
    }
}
