//! The same children with `loglane serve` in them: Kafka's clients write through it, and read back what is there.
//!
//! | number | what its offsets count |
//! |---|---|
//! | 0, 1 | records of a producer that counts on exactly once; a consumer follows it |
//! | 2 | transactions, each with a record in two topics and the offset of a group |
//! | 3 | the offset that a plain consumer committed |

mod offsets;
mod once;
mod reads;
mod transactions;

use crate::client::Client;
use crate::load::Outcome;
use crate::plant::Plant;
use crate::report::{Event, now_ns, say};
use loglane_broker::{Options, Properties, Server};
use std::net::SocketAddr;
use std::path::Path;

/// The newest versions in which topics have names.
const PRODUCE: i16 = 12;
const FETCH: i16 = 12;
const ONCE: [(u32, &str); 2] = [(0, "first"), (1, "second")];
const TRANSACTIONS: u32 = 2;
const PLACE: u32 = 3;
/// How many numbers there are.
pub(crate) const NUMBERS: u32 = 4;

/// Small logs, so that many rounds fit on a disk, and one start makes no hundred files.
const SETTINGS: [(&str, &str); 3] = [
    ("transaction.state.log.num.partitions", "2"),
    ("log.segment.bytes", "1048576"),
    ("offsets.topic.num.partitions", "1"),
];

fn start(dir: &Path) -> Outcome<Server> {
    let mut options = Options::new(dir);
    options.listen.set_port(0);
    options.threads = 2;
    let mut properties = Properties::default();
    for (name, value) in SETTINGS {
        properties.set(name, value)?;
    }
    // The rig's load is too light for direct writes to begin by themselves. Process ids are as good as a coin here.
    if (std::process::id() / 2).is_multiple_of(2) {
        properties.set("loglane.direct.writes", "on")?;
    }
    properties.apply(&mut options)?;
    Ok(Server::start(options)?)
}

/// A client's thread panics when it meets what it must not: that ends this process, with a word to the rig.
fn tell_of_panics() {
    std::panic::set_hook(Box::new(|panic| {
        say(&[Event::Failed { at_ns: now_ns(), why: panic.to_string() }]);
        std::process::exit(1);
    }));
}

/// Serves clients that write until all is killed. Those with a plant take what they send for acknowledged.
pub(crate) fn write(dir: &Path, plant: Option<Plant>) -> Outcome<()> {
    tell_of_panics();
    let server = start(dir)?;
    let address = server.address();
    say(&[Event::Opened { at_ns: now_ns() }]);
    let is = |planted| plant == Some(planted);
    std::thread::scope(|scope| {
        for (number, topic) in ONCE {
            scope.spawn(move || once::produce(address, number, topic, is(Plant::Records)));
            scope.spawn(move || once::follow(address, number, topic));
        }
        scope.spawn(move || transactions::run(address, is(Plant::Transaction)));
        scope.spawn(move || offsets::commit(address, is(Plant::Offset)));
    });
    Ok(())
}

/// Serves clients that read everything from the start, and say what is there.
pub(crate) fn check(dir: &Path, close: bool) -> Outcome<()> {
    tell_of_panics();
    let server = start(dir)?;
    say(&[Event::Opened { at_ns: now_ns() }]);
    let found = everything(server.address());
    let ranges = found.map(|(partition, end)| Event::Range { partition, start: 0, end });
    say(&ranges);
    say(&[Event::Checked]);
    if close {
        server.stop()?;
    }
    // Without a stop the directory is left as by a crash, only the page cache is whole.
    std::process::exit(0);
}

fn everything(address: SocketAddr) -> [(u32, i64); 4] {
    let mut client = Client::connect(address);
    let [first, second] = ONCE.map(|(number, topic)| (number, once::check(&mut client, topic)));
    let transactions = transactions::check(&mut client);
    [first, second, (TRANSACTIONS, transactions), (PLACE, offsets::committed(&mut client))]
}
