//! Tells corruption from a concurrent writer's work in progress, by repeating a check until its findings are stable.
//!
//! A pass over the files takes time, and the writer does not wait for it. So a pass can see a state that never existed, such as an index
//! from before a truncation and a log from after it. One rule covers all such races, whatever the writer does:
//!
//! **A finding counts when two passes in a row have made it, and the files that it rests on were the same before, between and after them.**
//!
//! "The same" allows appends, since a busy writer never stops them. That is why there are two passes: bytes that were half written during
//! the first one are whole during the second one, or they are the end of the file.

#![forbid(unsafe_code)]

use crate::error::Result;
use std::collections::{HashMap, HashSet};
use std::hash::Hash;

/// Passes in a row with the same finding and the same files, after which it counts.
const STEADY_PASSES: u32 = 2;
/// Passes in a row with the same finding after which it counts even if its files change during each. Otherwise a writer that truncates all
/// the time would hide the damage in its active segment.
const REPEATED_PASSES: u32 = 10;
/// After so many passes, what has not been confirmed is taken for the writer's work.
const PASSES_MAX: u32 = 30;

/// Files that can be checked while another process changes them.
pub(super) trait Subject {
    /// Which files there are at one time.
    type Listing;
    /// Something that looks like damage.
    type Suspect: Eq + Hash;

    fn listing(&mut self) -> Result<Self::Listing>;

    /// Checks the files. All that it assumes of them comes from `listing`.
    fn check(&mut self, listing: &Self::Listing) -> Result<CheckPass<Self::Suspect>>;

    /// True if the files that a finding rests on are the same at both times.
    fn is_steady(suspect: &Self::Suspect, before: &Self::Listing, after: &Self::Listing) -> bool;
}

/// The result of one pass.
pub(super) struct CheckPass<S> {
    pub(super) suspects: HashSet<S>,
    pub(super) reach: Coverage,
}

/// How much a pass has covered.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Coverage {
    Everything,
    /// Some files were gone, and others may have taken their place.
    Partly,
    /// The caller has stopped the check, so there is no further pass.
    Stopped,
}

/// For how many passes in a row a finding was made, and for how many of the last ones its files were the same.
#[derive(Clone, Copy, Default)]
struct Streak {
    repeated: u32,
    steady: u32,
}

/// Repeats the check until each finding is confirmed or gone. Returns the confirmed findings of the last pass.
pub(super) fn confirm<S: Subject>(subject: &mut S) -> Result<HashSet<S::Suspect>> {
    let counts =
        |streak: &Streak| streak.steady >= STEADY_PASSES || streak.repeated >= REPEATED_PASSES;
    let mut streaks: HashMap<S::Suspect, Streak> = HashMap::new();
    let mut before = subject.listing()?;
    for _ in 0..PASSES_MAX {
        let CheckPass { mut suspects, reach } = subject.check(&before)?;
        if suspects.is_empty() && reach != Coverage::Partly {
            return Ok(suspects);
        }
        let after = subject.listing()?;
        if reach == Coverage::Stopped {
            suspects.retain(|suspect| S::is_steady(suspect, &before, &after));
            return Ok(suspects);
        }
        let longer = |suspect| {
            let Streak { repeated, steady } = streaks.get(&suspect).copied().unwrap_or_default();
            let steady = if S::is_steady(&suspect, &before, &after) { steady + 1 } else { 0 };
            (suspect, Streak { repeated: repeated + 1, steady })
        };
        streaks = suspects.into_iter().map(longer).collect();
        if reach == Coverage::Everything && streaks.values().all(counts) {
            break;
        }
        before = after;
    }
    streaks.retain(|_, streak| counts(streak));
    Ok(streaks.into_keys().collect())
}
