//! Settings of topics and partitions that outlive a restart, and change while a partition is open.
//!
//! ```text
//! the engine's defaults  ◀─ the host's for a topic  ◀─ a topic's settings  ◀─ a partition's own     the right one wins
//! ```
//!
//! | file | what |
//! |---|---|
//! | `store.rs` | what is stored, and what holds for a partition |
//! | `lines.rs` | the same as lines of text |
//! | `append_file.rs` | the file, which grows by its changes |
//! | `text.rs` | a file that is replaced whole, shared with pins |
//!
//! `config/change.rs` is a change as hosts write it down, `config/partition_keys.rs` every setting by name.

#![forbid(unsafe_code)]

pub(crate) mod append_file;
mod lines;
mod store;
pub(crate) mod text;

pub(crate) use store::{SETTINGS_FILE, Store};
