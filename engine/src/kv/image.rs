//! The values of a directory as the content of a state file, for snapshots.
//!
//! An image without values is empty. The image of a damaged file is that file, so that a copy refuses its values too.

#![forbid(unsafe_code)]

use super::open::{read, read_bytes, replay};
use super::scan::scan;
use super::store::{STATE_FILE, encode_all};
use super::{Change, ChangeKind, Scope, Values};
use crate::error::Result;
use crate::io::Disk;
use std::collections::BTreeMap;
use std::path::Path;

pub(super) fn of_values(values: &Values) -> Vec<u8> {
    if values.is_empty() { Vec::new() } else { encode_all(values, 0) }
}

pub(super) fn of_damaged(disk: &dyn Disk, dir: &Path) -> Result<Vec<u8>> {
    Ok(read_bytes(disk, &dir.join(STATE_FILE))?.unwrap_or_default())
}

/// The image of a directory's file, with the records that journals have.
///
/// # Errors
/// As [`read`].
pub(crate) fn of_files(disk: &dyn Disk, dir: &Path, journalled: &[Vec<u8>]) -> Result<Vec<u8>> {
    let (values, damage) = read(disk, dir, journalled)?;
    if damage.is_empty() { Ok(of_values(&values)) } else { of_damaged(disk, dir) }
}

/// An image with the values of partitions only.
pub(crate) fn without_groups(image: &[u8]) -> Vec<u8> {
    let Some(found) = scan(image).ok().filter(|found| found.damaged.is_empty()) else {
        return image.to_vec();
    };
    let mut values = replay(&found, &BTreeMap::new());
    let groups: Vec<Scope> = values.groups_with_values().map(|(scope, _)| scope.clone()).collect();
    for scope in groups {
        values.apply(&Change { scope, what: ChangeKind::RemoveAll });
    }
    of_values(&values)
}
