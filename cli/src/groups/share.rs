//! Shows the start offsets and the lag of a share group.

#![forbid(unsafe_code)]

use super::report_damage;
use crate::exit_for;
use crate::failure::{Exit, Failure};
use crate::output::Output;
use loglane::View;
use loglane_broker::directory::{GroupsView, SharePlaces};
use serde_json::json;
use std::io::{self, Write};
use std::path::Path;

pub(super) fn describe(
    dir: &Path,
    group: &str,
    (groups, places): (&GroupsView, &SharePlaces),
    out: &mut Output,
) -> Result<Exit, Failure> {
    let view = View::open_only(dir, |partition| places.contains_key(partition))?;
    let damaged = report_damage(&view, groups)?;
    let mut places = places
        .iter()
        .filter_map(|(name, place)| {
            let partition = view.partitions().get(name)?;
            partition.topic_id().is_none_or(|id| id == place.topic_id).then_some((partition, place))
        })
        .peekable();
    if places.peek().is_none() {
        let _ = writeln!(io::stderr(), "share group {group} has no offsets");
    }
    for (partition, place) in places {
        let (name, start, end) =
            (partition.name(), partition.log_start_offset(), partition.log_end_offset());
        let (offset, lag) = (place.start().map(|start| start.0), place.lag(start, end));
        let letters = place.waiting_letters();
        out.item(
            || {
                let [offset, lag] = [offset, lag]
                    .map(|number| number.map_or("none".to_owned(), |it| it.to_string()));
                let letters = match letters {
                    0 => String::new(),
                    count => format!(" waiting-dead-letters={count}"),
                };
                format!(
                    "{name} offset={offset} lag={lag} offsets={start}..{end} type=share{letters}"
                )
            },
            || {
                json!({ "group": group, "type": "share", "topic": name.topic(),
                    "partition": name.partition(), "offset": offset, "lag": lag,
                    "log_start_offset": start.0, "log_end_offset": end.0,
                    "waiting_dead_letters": letters })
            },
        )?;
    }
    Ok(exit_for(damaged))
}
