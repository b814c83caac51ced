//! Prints the log lines of all brokers with the simulated time, for a life that is run by its seed.

#![forbid(unsafe_code)]

use super::world;
use std::fmt::{Debug, Write};
use tracing::field::Field;
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Level, Metadata, Subscriber};

/// Prints up to a level. Without one it makes all lines, and prints none.
pub(super) struct Printer(pub(super) Option<Level>);

impl Subscriber for Printer {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        self.0.is_none_or(|level| *metadata.level() <= level)
    }

    fn event(&self, event: &Event<'_>) {
        let (world, mut line) = (world(), String::new());
        event.record(&mut |field: &Field, value: &dyn Debug| match field.name() {
            "message" => write!(line, " {value:?}").unwrap(),
            name => write!(line, " {name}={value:?}").unwrap(),
        });
        let process = world.process();
        if self.0.is_some() && !process.is_dead() {
            println!("{:9.4} node {}{line}", world.now.get().as_secs_f64(), process.node);
        }
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, _: &Id) {}

    fn exit(&self, _: &Id) {}
}
