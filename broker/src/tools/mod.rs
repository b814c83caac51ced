//! What the commands of the program need of the broker's code. Kafka has its own such code in the module `tools`.
//!
//! | module | what |
//! |---|---|
//! | `directory` | reads and changes the groups of a data directory, for `loglane groups` and `loglane consume --group` |
//! | `worker` | the share consumer behind `loglane consume --share-group` |

#![forbid(unsafe_code)]

pub mod directory;
pub mod worker;
