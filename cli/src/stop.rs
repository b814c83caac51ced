//! Handles the signals that end the program. They set a flag that long commands poll, so that these can shut down cleanly.

#![forbid(unsafe_code)]

use crate::failure::Failure;
use signal_hook::consts::{SIGHUP, SIGINT, SIGQUIT, SIGTERM};
use signal_hook::flag;
use std::io;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

/// The signal that came, or 0.
static SIGNAL: OnceLock<Arc<AtomicUsize>> = OnceLock::new();
/// True once a signal came.
static CAME: OnceLock<Arc<AtomicBool>> = OnceLock::new();

/// From now on the first signal only sets the flag, and the second one ends the process.
pub(crate) fn listen() -> Result<(), Failure> {
    register(&[SIGINT, SIGTERM, SIGHUP], true)
}

/// As [`listen`], for a service: SIGHUP does not end it, and sets the flag that this returns.
pub(crate) fn listen_as_service() -> Result<Arc<AtomicBool>, Failure> {
    register(&[SIGINT, SIGTERM], true)?;
    let has_hung_up = Arc::default();
    flag::register(SIGHUP, Arc::clone(&has_hung_up)).map_err(unhandled)?;
    Ok(has_hung_up)
}

fn unhandled(error: io::Error) -> Failure {
    Failure::new(format!("cannot handle signals: {error}"), "check the limits of the process")
}

/// From now on these signals only set the flag, however often they come. This is for a process that has to clean up.
pub(crate) fn listen_to_the_end() -> Result<(), Failure> {
    register(&[SIGINT, SIGTERM, SIGHUP, SIGQUIT], false)
}

fn register(wanted: &[i32], second_one_ends: bool) -> Result<(), Failure> {
    let number = SIGNAL.get_or_init(Arc::default);
    let came = flag();
    let listen_to = |signal: i32| -> io::Result<()> {
        // The order matters: the first signal must find the flag unset.
        if second_one_ends {
            flag::register_conditional_shutdown(signal, 128 + signal, Arc::clone(&came))?;
        }
        flag::register(signal, Arc::clone(&came))?;
        flag::register_usize(signal, Arc::clone(number), signal.unsigned_abs() as usize)?;
        Ok(())
    };
    let wanted = wanted.iter().copied().filter(|signal| *signal != SIGHUP || !ignores_hangups());
    wanted.into_iter().try_for_each(listen_to).map_err(unhandled)
}

/// Becomes true when a signal comes, for work that looks at it by itself.
pub(crate) fn flag() -> Arc<AtomicBool> {
    Arc::clone(CAME.get_or_init(Arc::default))
}

/// True under `nohup`, where the process has to go on when its terminal closes.
fn ignores_hangups() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    ignored.is_some_and(|mask| mask & 1 << (SIGHUP - 1) != 0)
}

/// The signal that came, if one did.
pub(crate) fn signal() -> Option<u8> {
    let number = SIGNAL.get()?.load(Ordering::Acquire);
    u8::try_from(number).ok().filter(|number| *number > 0)
}

/// True once a signal came.
pub(crate) fn requested() -> bool {
    signal().is_some()
}
