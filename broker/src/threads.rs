//! Starts the threads of a server (Kafka: `KafkaThread`). If one of them panics, the server ends: what the thread was at may be half done, and clients
//! would wait for it for ever.

#![forbid(unsafe_code)]

use crate::runtime::{self, JoinHandle};
use std::any::Any;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

#[derive(Clone)]
pub(crate) struct Threads {
    /// Ends the server. It is told why, such as which thread panicked.
    end: Arc<dyn Fn(String) + Send + Sync>,
}

impl Threads {
    pub(crate) fn new(end: impl Fn(String) + Send + Sync + 'static) -> Threads {
        Threads { end: Arc::new(end) }
    }

    /// Ends the server for another reason than a panic.
    pub(crate) fn fail(&self, why: String) {
        (self.end)(why);
    }

    pub(crate) fn start(
        &self,
        name: &str,
        run: impl FnOnce() + Send + 'static,
    ) -> io::Result<JoinHandle> {
        let (end, its_name) = (Arc::clone(&self.end), name.to_owned());
        runtime::spawn(name, move || {
            if let Err(panic) = catch_unwind(AssertUnwindSafe(run)) {
                end(format!("the thread {its_name} panicked: {}", message(panic.as_ref())));
            }
        })
    }
}

pub(crate) fn message(panic: &(dyn Any + Send)) -> &str {
    match panic.downcast_ref::<&str>() {
        Some(text) => text,
        None => panic.downcast_ref::<String>().map_or("it gave no reason", String::as_str),
    }
}
