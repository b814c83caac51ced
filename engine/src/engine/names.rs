//! Names of partition directories that are being removed.

#![forbid(unsafe_code)]

use crate::folders;
use crate::topic::TopicPartition;

/// A name for the folder of a partition while it is removed.
pub(super) fn delete_name(name: &TopicPartition) -> String {
    folders::unique_name(name, "delete")
}

/// The name that a folder had before it was renamed to be removed; `None` if it was not. Of a topic with a
/// very long name the end is missing.
pub(super) fn name_before_deletion(name: &str) -> Option<&str> {
    let (partition, id) = name.strip_suffix("-delete")?.rsplit_once('.')?;
    let is_id = id.len() == 32 && id.bytes().all(|b| b.is_ascii_hexdigit());
    (is_id && TopicPartition::from_dir_name(partition).is_some()).then_some(partition)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delete_names_are_recognised_and_fit_a_file_name() {
        let name = TopicPartition::new(&"x".repeat(249), 7).unwrap();
        let deleted = delete_name(&name);
        assert!(deleted.len() <= 255 && name_before_deletion(&deleted).is_some(), "{deleted}");
        let name = TopicPartition::new("a.b-c", 7).unwrap();
        assert_eq!(name_before_deletion(&delete_name(&name)), Some("a.b-c-7"));
        for name in
            ["a-0", "a-0-delete", "a-0.xyz-delete", "notes.0123456789abcdef0123456789abcdef-delete"]
        {
            assert_eq!(name_before_deletion(name), None, "{name}");
        }
    }
}
