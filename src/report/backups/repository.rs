//! Formats the points of a repository, and the results of verifying and pruning it.

use std::collections::BTreeMap;

use bytesize::ByteSize;
use comfy_table::Table;
use lifeboat_model::internal::{Sequences, count, list_first};
use lifeboat_repository::internal::{
    Incident, Point, PruneOptions, PruneSummary, Round, StreamAtPoint, VerifyReport,
};
use serde_json::{Value, json};
use time::OffsetDateTime;
use time::macros::format_description;

use super::events::Events;
use lifeboat_archive::internal::offline::VerifyResult;
use lifeboat_drill::internal::summary::{align_right, text_table};
use lifeboat_model::internal::finding::{Findings, Kind, topics};

/// The number of ranges and of streams that a sentence names.
const MAX_NAMED: usize = 8;

/// What `repo list` shows.
#[derive(Debug, Default)]
pub(crate) struct Listing {
    pub(crate) is_encrypted: bool,
    pub(crate) numbers: Sequences,
    pub(crate) points: Vec<Point>,
    /// One stream, and the number of its messages at each of these points that has it.
    pub(crate) selected: Option<(String, BTreeMap<u64, u64>)>,
    /// The streams of the last of these points.
    pub(crate) streams: BTreeMap<String, StreamAtPoint>,
    pub(crate) incidents: Vec<Incident>,
    /// The points that have recorded them.
    pub(crate) with_incident: Sequences,
    /// In the list of a system, the repository of the account. The points of the incidents are in that repository.
    pub(crate) account_location: Option<String>,
    pub(crate) events: Events,
    pub(crate) damage: Vec<String>,
}

/// Formats a time so that `--at` accepts it, and selects the same point.
pub(super) fn time_text(time: OffsetDateTime) -> String {
    let format =
        format_description!("[year]-[month]-[day]T[hour]:[minute]:[second].[subsecond digits:3]Z");
    time.to_offset(time::UtcOffset::UTC)
        .format(format)
        .unwrap_or_default()
}

fn ranges(numbers: &Sequences) -> Vec<(u64, u64)> {
    let mut ranges = Vec::<(u64, u64)>::new();
    for number in numbers {
        match ranges.last_mut() {
            Some((_, last)) if *last + 1 == number => *last = number,
            Some(_) | None => ranges.push((number, number)),
        }
    }
    ranges
}

fn ranges_text(numbers: &Sequences) -> String {
    let texts = ranges(numbers)
        .into_iter()
        .map(|(first, last)| match first == last {
            true => first.to_string(),
            false => format!("{first} to {last}"),
        });
    list_first(MAX_NAMED, texts)
}

fn points_text(numbers: &Sequences) -> String {
    match numbers.len() {
        0 => String::from("no point"),
        1 => format!("point {}", ranges_text(numbers)),
        _ => format!("points {}", ranges_text(numbers)),
    }
}

fn point_json(point: &Point) -> Value {
    json!({
        "number": point.number,
        "time": time_text(point.time()),
        "began_at": time_text(point.began_at),
        "ended_at": time_text(point.ended_at),
        "streams": point.streams().collect::<Vec<_>>(),
        "changed_streams": point.changed_streams().collect::<Vec<_>>(),
        "messages": point.messages,
        "added_messages": point.added_messages,
        "added_bytes": point.added_bytes,
        "unconfirmed": point.unconfirmed,
        "missing": point.missing,
        "origin": point.origin,
    })
}

pub(crate) fn round_text(round: &Round) -> String {
    let point = &round.point;
    let mut text = format!(
        "point {} at {}: {} of {} changed, {} added, {}",
        point.number,
        time_text(point.time()),
        point.changed_streams().count(),
        count(point.streams().count() as u64, "stream"),
        count(point.added_messages, "message"),
        ByteSize::b(point.added_bytes)
    );
    if !round.snapshots.is_empty() {
        text.extend(["; snapshots of ", &list_first(MAX_NAMED, &round.snapshots)]);
    }
    text
}

/// Says which moment each stream of a point gets.
pub(crate) fn moments_text(
    location: &str,
    choice: &str,
    streams: &BTreeMap<String, StreamAtPoint>,
) -> String {
    let mut lines = vec![format!("{choice} of {location}:")];
    lines.extend(streams.iter().map(|(name, stream)| {
        let (at, messages) = (time_text(stream.at), count(stream.messages, "message"));
        format!(
            "  {name} as of {at}, with {messages} up to sequence {}",
            stream.last_sequence
        )
    }));
    if streams.is_empty() {
        lines.push(String::from("  no streams"));
    }
    lines.join("\n")
}

pub(crate) fn listing_json(listing: &Listing) -> Value {
    listing.events.add_to(json!({
        "encrypted": listing.is_encrypted,
        "numbers": ranges(&listing.numbers),
        "points": listing.points.iter().map(point_json).collect::<Vec<_>>(),
        "stream": listing.selected.as_ref().map(|(name, messages)| json!({ "name": name, "messages": messages })),
        "streams": listing.streams,
        "incidents": listing.incidents,
        "account_repository": listing.account_location,
        "damage": listing.damage,
    }))
}

fn points_table(listing: &Listing) -> Table {
    let mut points = text_table();
    let selected = listing.selected.as_ref();
    let messages = selected.map_or_else(
        || String::from("messages"),
        |(name, _)| format!("messages of {name}"),
    );
    points.set_header(["time", "point", "streams", &messages, "added", "size", ""]);
    for point in &listing.points {
        let marks = [
            (listing.with_incident.contains(point.number), "incident"),
            (!point.missing.is_empty(), "incomplete"),
        ];
        let marks = marks
            .iter()
            .filter(|(applies, _)| *applies)
            .map(|(_, mark)| *mark);
        points.add_row([
            time_text(point.time()),
            point.number.to_string(),
            point.streams().count().to_string(),
            match selected.map(|(_, messages)| messages.get(&point.number)) {
                Some(None) => String::from("-"),
                Some(Some(messages)) => messages.to_string(),
                None => point.messages.to_string(),
            },
            point.added_messages.to_string(),
            ByteSize::b(point.added_bytes).to_string(),
            marks.collect::<Vec<_>>().join(", "),
        ]);
    }
    align_right(&mut points, 1..6);
    points
}

pub(crate) fn listing_text(listing: &Listing) -> String {
    let encryption = if listing.is_encrypted {
        "encrypted"
    } else {
        "not encrypted"
    };
    let mut lines = vec![format!(
        "The repository is {encryption}, and has {}.",
        points_text(&listing.numbers)
    )];
    if let Some(last) = listing.points.last() {
        lines.push(format!("Point {} is of {}.", last.number, last.origin));
        let points = points_table(listing);
        let mut streams = text_table();
        streams.set_header([
            &format!("stream at point {}", last.number),
            "messages",
            "last sequence",
            "as of",
        ]);
        for (name, stream) in &listing.streams {
            let numbers = [stream.messages, stream.last_sequence].map(|number| number.to_string());
            streams.add_row([name, &numbers[0], &numbers[1], &time_text(stream.at)]);
        }
        align_right(&mut streams, 1..3);
        lines.extend([points, streams].map(|table| format!("\n{}", table.trim_fmt())));
        lines.extend(
            last.missing
                .iter()
                .map(|part| format!("incomplete: {part}")),
        );
    }
    lines.extend(listing.events.lines());
    lines.extend(
        listing
            .damage
            .iter()
            .map(|damage| format!("damaged: {damage}")),
    );
    lines.join("\n")
}

pub(crate) fn repository_verification_json(report: &VerifyReport, result: VerifyResult) -> Value {
    let damage = report.damage.iter().map(|(object, damage)| {
        json!({ "object": object, "reason": damage.reason, "points": ranges(&damage.points), "streams": damage.streams })
    });
    json!({
        "result": result,
        "points": report.points,
        "parts": report.parts,
        "bytes": report.bytes,
        "damage": damage.collect::<Vec<_>>(),
        "incomplete": ranges(&report.incomplete),
    })
}

pub(crate) fn repository_verification_text(report: &VerifyReport, result: VerifyResult) -> String {
    let mut lines = Vec::new();
    for (object, damage) in &report.damage {
        let streams = match damage.streams.is_empty() {
            true => String::new(),
            false => format!("stream {} of ", list_first(MAX_NAMED, &damage.streams)),
        };
        // A system can have pruned its point, while the account keeps its own.
        let points = if damage.points.is_empty() {
            String::from("a state that is kept for an incident or a hold")
        } else {
            points_text(&damage.points)
        };
        lines.push(format!(
            "{object} {}: it affects {streams}{points}",
            damage.reason
        ));
    }
    if !report.incomplete.is_empty() {
        let points = points_text(&report.incomplete);
        lines.push(format!(
            "not everything could be saved for {points}; `lifeboat repo list --at NUMBER` says what"
        ));
    }
    let result = super::backup::result_text(result);
    let (points, parts) = (
        count(report.points, "point"),
        count(report.parts, "intact part"),
    );
    lines.push(format!(
        "{result}: {points}, {parts}, {}",
        ByteSize::b(report.bytes)
    ));
    lines.join("\n")
}

pub(crate) fn prune_json(summary: &PruneSummary, options: &PruneOptions) -> Value {
    json!({
        "dry_run": options.dry_run,
        "keep_since": options.keep_since.map(time_text),
        "removed": ranges(&summary.removed),
        "kept": ranges(&summary.kept),
        "parts": summary.parts,
        "bytes": summary.bytes,
        "dropped": summary.dropped,
        "forgotten": summary.forgotten,
        "holds": summary.holds,
        "incidents": summary.incidents,
    })
}

pub(crate) fn prune_text(summary: &PruneSummary, options: &PruneOptions) -> String {
    let (removed, kept, closed) = match options.dry_run {
        true => ("would remove", "would keep", "would close"),
        false => ("removed", "kept", "closed"),
    };
    let mut lines = vec![format!(
        "{removed} {} and {} ({}); {kept} {}",
        points_text(&summary.removed),
        count(summary.parts, "part"),
        ByteSize::b(summary.bytes),
        points_text(&summary.kept)
    )];
    let since = options.keep_since.map(time_text);
    for (stream, last) in &summary.dropped {
        lines.push(format!(
            "{removed} all that the points up to {last} have saved of stream {stream}"
        ));
    }
    lines.extend(since.map(|time| format!("every moment since {time} stays restorable")));
    if !summary.holds.is_empty() {
        let holds: Vec<_> = summary.holds.iter().map(ToString::to_string).collect();
        lines.push(format!(
            "{kept} for a week longer, in case these were lost: {}",
            holds.join(", ")
        ));
    }
    lines.extend(
        summary
            .forgotten
            .iter()
            .map(|incident| format!("{closed} incident: {incident}")),
    );
    lines.extend(
        summary
            .incidents
            .iter()
            .map(|incident| format!("open incident: {incident}")),
    );
    lines.join("\n")
}

/// Returns the sentences of the key `notes`. The other events of a round are its `warnings`.
pub(super) fn notes_of(events: &Findings) -> Vec<&str> {
    let notes = events
        .iter()
        .filter(|event| event.topic == topics::POINT_NOTE);
    notes.map(|note| note.text.as_str()).collect()
}

pub(crate) fn round_json(round: &Round) -> Value {
    let warnings = round
        .events
        .iter()
        .filter(|event| event.topic != topics::POINT_NOTE);
    json!({
        "point": point_json(&round.point),
        "snapshots": round.snapshots,
        "missing": round.missing.texts(Kind::Incomplete),
        "warnings": warnings.map(|warning| &warning.text).collect::<Vec<_>>(),
        "notes": notes_of(&round.events),
        "incidents": round.incidents,
    })
}
