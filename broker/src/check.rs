//! Says whether the broker could take the place of a Java broker, and what would differ. It writes nothing, takes no lock and listens nowhere, so it
//! can run beside that broker.

#![forbid(unsafe_code)]

use crate::cluster::{self, Image, Node};
use crate::configs::{self, Checked, Membership, Options};
use crate::endpoint::check_advertised;
use crate::error::Error;
use crate::metadata::Takeover;
use crate::net::Limits;
use crate::security::ListenerSecurity;
use loglane_protocol::messages::BrokerId;
use rustix::fs::{Access, access};
use rustix::io::Errno;
use std::path::Path;

/// Reads the stores, the directories and the metadata of the cluster. Returns a sentence for each thing that would differ from Apache Kafka.
///
/// # Errors
/// What [`crate::Server::start`] would fail with, or a replica that would be offline.
pub fn check(options: &Options) -> Result<Vec<String>, Error> {
    differences(options).map_err(|error| options.provided.hidden(error))
}

fn differences(options: &Options) -> Result<Vec<String>, Error> {
    for (number, listener) in options.listeners().iter().enumerate() {
        check_advertised(listener)?;
        ListenerSecurity::new(
            listener,
            &options.security.of_listener(number).map_err(Error::Setting)?,
        )?;
    }
    Limits::of(options).map_err(Error::Setting)?;
    check_writable(&options.dir)?;
    match &options.membership {
        Some(membership) => of_member(options, membership),
        None => Ok(Takeover::read(options)?
            .image()
            .map_or_else(Vec::new, |image| of_settings(options, image))),
    }
}

/// A missing directory would be made.
fn check_writable(dir: &Path) -> Result<(), Error> {
    match access(dir, Access::READ_OK | Access::WRITE_OK | Access::EXEC_OK) {
        Ok(()) | Err(Errno::NOENT) => Ok(()),
        Err(error) => Err(Error::cluster(
            format!("cannot write to {}: {error}", dir.display()),
            "run this as the user of the broker",
        )),
    }
}

fn of_member(options: &Options, membership: &Membership) -> Result<Vec<String>, Error> {
    membership.to_brokers.tls()?;
    let node = Node::peek(&options.dir, options.node_id)?;
    for dir in &membership.more_dirs {
        check_writable(dir)?;
        let other = Node::peek(dir, node.id)?.cluster;
        if other != node.cluster {
            return Err(Error::cluster(
                format!("{} belongs to the cluster {other}", dir.display()),
                "take it out of log.dirs",
            ));
        }
    }
    let (image, me) = (cluster::inspect(&node, membership)?, BrokerId(node.id));
    let mut found = of_settings(options, &image);
    let (mut alone, mut under_replicated) = (0, 0);
    for topic in image.topics.all() {
        let tiered = image.policies.of_topic(&topic.name).get("remote.storage.enable");
        let is_tiered = tiered.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"));
        for partition in
            topic.partitions.values().filter(|partition| partition.replicas.contains(&me))
        {
            if is_tiered {
                return Err(Error::cluster(
                    format!(
                        "the topic {} has remote.storage.enable=true, so its replicas here would be offline",
                        topic.name.as_str()
                    ),
                    "move them to brokers of Apache Kafka first",
                ));
            }
            alone += usize::from(partition.isr == [me]);
            under_replicated += usize::from(partition.isr.len() < partition.replicas.len());
        }
    }
    if under_replicated > 0 {
        found.push(format!("under-replicated partitions of this broker: {under_replicated}; wait for them before you stop it"));
    }
    if alone > 0 {
        found.push(format!("partitions that are offline while this broker is stopped, since it is alone in their ISR: {alone}"));
    }
    if !membership.more_dirs.is_empty() {
        found.push("replicas do not move between the directories of log.dirs, and a disk that fails stops the whole broker".into());
    }
    Ok(found)
}

/// The settings in the metadata that would not hold.
fn of_settings(options: &Options, image: &Image) -> Vec<String> {
    let changed = image.policies.of_broker(options.node_id);
    let names = changed.iter().flat_map(|(_, values)| values.keys());
    let unserved = names.filter(|name| !configs::holds(options, name));
    let mut found: Vec<String> =
        unserved.map(|name| format!("the dynamic setting {name} has no effect")).collect();
    let defaults = options.topic_defaults.changed(changed);
    found.extend(
        defaults
            .all_unserved()
            .map(|(name, why)| format!("the dynamic setting {name} cannot be served: {why}")),
    );
    found.extend(image.topics.all().filter_map(|topic| {
        let by = Checked::of_own(&defaults, image.policies.of_topic(&topic.name)).paused_by()?;
        Some(format!(
            "the topic {} deletes and compacts nothing, since {by} cannot be served",
            topic.name.as_str()
        ))
    }));
    found
}
