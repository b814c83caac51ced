//! The broker's side of [`super::ask`].

#![forbid(unsafe_code)]

use super::Place;
use super::ask::{self, Refusal, Request, Response};
use crate::context::Context;
use crate::groups::{Committer, Groups, OffsetLookup, ShardContext};
use crate::net::Service;
use crate::shares::Shares;
use crate::threads::Threads;
use crate::topics::Topic;
use loglane::Offset;
use loglane_protocol::ResponseError as Code;
use loglane_protocol::StrBytes;
use std::io::{self, ErrorKind, Read, Write};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::{Sender, channel};
use std::time::{Duration, Instant};

/// A request of the program: some 60 bytes for each partition.
const REQUEST_BYTES_MAX: usize = 32 << 20;
/// How long the program may take to send a request, and to take the answer.
const REQUEST_TIME: Duration = Duration::from_secs(5);
/// How long a change may take.
const CHANGE_TIME: Duration = Duration::from_secs(50);

/// Answers the program until it is dropped.
pub(crate) struct Answering {
    dir: PathBuf,
    _service: Service,
}

impl Answering {
    /// `address` is where clients reach the broker. It fails on a file system that has no sockets: the program's commands then wait for the
    /// broker's end.
    pub(crate) fn start(
        groups: &Arc<Groups>,
        shares: &Arc<Shares>,
        address: String,
        threads: &Threads,
    ) -> io::Result<Answering> {
        let dir = groups.context.options.dir.clone();
        let listener = ask::listen(&dir)?;
        listener.set_nonblocking(true)?;
        let (groups, shares) = (Arc::clone(groups), Arc::clone(shares));
        let accept = move |listener: &UnixListener| {
            if let Err(error) = serve(&groups, Arc::clone(&shares), &address, listener.accept()?.0)
            {
                tracing::debug!(%error, "a command of the program has gone");
            }
            Ok(())
        };
        let _service = Service::start((threads, "loglane-program", 1), listener, None, accept)?;
        Ok(Answering { dir, _service })
    }
}

impl Drop for Answering {
    fn drop(&mut self) {
        ask::end(&self.dir);
    }
}

fn serve(
    groups: &Arc<Groups>,
    shares: Arc<Shares>,
    address: &str,
    mut client: UnixStream,
) -> io::Result<()> {
    client.set_nonblocking(false)?;
    let user = rustix::net::sockopt::socket_peercred(&client)?.uid;
    if !user.is_root() && user != rustix::process::geteuid() {
        return Err(ErrorKind::PermissionDenied.into());
    }
    let request = serde_json::from_slice(&read(&mut client)?)?;
    let response =
        Response { refusal: change(groups, shares, request).err(), address: address.to_owned() };
    client.set_write_timeout(Some(REQUEST_TIME))?;
    client.write_all(&serde_json::to_vec(&response)?)
}

fn read(client: &mut UnixStream) -> io::Result<Vec<u8>> {
    let end = Instant::now() + REQUEST_TIME;
    let (mut request, mut part) = (Vec::new(), vec![0; 64 << 10]);
    loop {
        let left = end.saturating_duration_since(Instant::now());
        if left.is_zero() || request.len() > REQUEST_BYTES_MAX {
            return Err(ErrorKind::TimedOut.into());
        }
        client.set_read_timeout(Some(left))?;
        match client.read(&mut part)? {
            0 => return Ok(request),
            read => request.extend_from_slice(part.get(..read).unwrap_or_default()),
        }
    }
}

/// Does what the program asks for, by the rules for clients that are in no group.
fn change(groups: &Arc<Groups>, shares: Arc<Shares>, request: Request) -> Result<(), Refusal> {
    let (sender, receiver) = channel();
    let group = match &request {
        Request::Look { group }
        | Request::Commit { group, .. }
        | Request::ResetShare { group, .. }
        | Request::Delete { group, .. } => StrBytes::from_string(group.clone()),
    };
    let offsets = match &request {
        Request::Commit { offsets, .. } | Request::ResetShare { offsets, .. } => {
            found(&groups.context, offsets)?
        }
        _ => Vec::new(),
    };
    groups.run(&group.clone(), move |shard| {
        let changed = shard.and_then(|shard| match shard.is_share_group(&group) {
            true => begin_share(shard, shares, &group, request, &offsets, &sender),
            false => begin(shard, &group, request, &offsets, &sender),
        });
        if let Err(code) = changed {
            // Nobody waits any more if the broker took too long.
            let _ = sender.send(Err(code));
        }
    });
    match receiver.recv_timeout(CHANGE_TIME) {
        Ok(Ok(())) => Ok(()),
        Ok(Err(Code::NonEmptyGroup | Code::UnknownMemberId | Code::GroupSubscribedToTopic)) => {
            Err(Refusal::HasMembers)
        }
        Ok(Err(Code::GroupIdNotFound)) => Err(Refusal::NoSuchGroup),
        Ok(Err(code)) => Err(Refusal::Other(format!("the broker cannot do it now: {code:?}"))),
        Err(_) => Err(Refusal::Other("the broker has not done it in time".into())),
    }
}

/// A partition, and the offset at which a group goes on there.
type Start = (Arc<Topic>, i32, i64);

fn found(context: &Context, offsets: &[(String, u32, i64)]) -> Result<Vec<Start>, Refusal> {
    let offsets = offsets.iter().map(|(name, partition, offset)| {
        let partition = i32::try_from(*partition).unwrap_or(i32::MAX);
        let topic = context.topics.by_name(name).filter(|topic| topic.has(partition));
        let missing = || Refusal::Other(format!("there is no partition {name}-{partition}"));
        Ok((topic.ok_or_else(missing)?, partition, *offset))
    });
    offsets.collect()
}

fn begin(
    shard: &mut ShardContext<'_>,
    group: &StrBytes,
    request: Request,
    offsets: &[Start],
    sender: &Sender<Result<(), Code>>,
) -> Result<(), Code> {
    let sender = sender.clone();
    let done = move |result| {
        // Nobody waits any more if it took too long.
        let _ = sender.send(result);
    };
    if let Request::ResetShare { .. } = request {
        return Err(Code::GroupIdNotFound);
    }
    if let Request::Delete { topic, .. } = request {
        let Some(topic) = topic else {
            shard.delete(group, done);
            return Ok(());
        };
        let mut offsets = Vec::new();
        for (name, found) in shard.all_offsets(group, false) {
            let found = found.iter().filter(|(_, found)| *found != OffsetLookup::Nothing);
            let found = found.filter(|_| name.as_str() == topic);
            offsets.extend(found.map(|(partition, _)| (name.clone(), *partition)));
        }
        shard.delete_offsets(group, offsets, move |needed| {
            let is_needed = |needed: Vec<StrBytes>| match needed.is_empty() {
                true => Ok(()),
                false => Err(Code::GroupSubscribedToTopic),
            };
            done(needed.and_then(is_needed));
        });
        return Ok(());
    }
    let by = Committer {
        member_id: &StrBytes::new(),
        instance: None,
        generation: -1,
        is_transactional: false,
        knows_epochs: true,
    };
    shard.check_commit(group, &by)?;
    let now_ms = shard.context.now_ms();
    let offsets = offsets.iter().map(|(topic, partition, offset)| {
        (
            topic.name.0.clone(),
            *partition,
            Place::new(Offset(*offset), topic.id, now_ms).to_record(),
        )
    });
    shard.commit(group, offsets.collect(), done);
    Ok(())
}

fn begin_share(
    shard: &mut ShardContext<'_>,
    shares: Arc<Shares>,
    group: &StrBytes,
    request: Request,
    offsets: &[Start],
    sender: &Sender<Result<(), Code>>,
) -> Result<(), Code> {
    let (sender, states, id) = (sender.clone(), Arc::clone(&shares.persister), group.clone());
    let done = move |result: Result<(), Code>| {
        // Nobody waits any more if it took too long.
        let _ = sender.send(result);
    };
    match request {
        Request::Look { .. } | Request::Commit { .. } => return Err(Code::GroupIdNotFound),
        Request::ResetShare { .. } => shard.reset_share(&states, group, offsets, move |reset| {
            let reset = reset.map_err(|refusal| refusal.code);
            done(reset.and_then(|all| all.into_iter().try_for_each(|(_, told)| told.map(drop))));
        }),
        Request::Delete { topic: Some(topic), .. } => {
            shard.delete_share_offsets(
                &states,
                group,
                |_, name| name == topic,
                move |deleted| {
                    let deleted = deleted.map_err(|refusal| refusal.code);
                    done(deleted.and_then(|all| all.into_values().collect()));
                },
            );
        }
        Request::Delete { topic: None, .. } => shard.delete_share(&states, group, move |deleted| {
            shares.forget(|group, _| deleted.is_ok() && *group == id);
            done(deleted);
        }),
    }
    Ok(())
}
