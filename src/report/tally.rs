//! Formats tallies, for every command that ends with them.

use serde_json::{Value, json};

use lifeboat_model::internal::count;
use lifeboat_repair::internal::{Count, Lack, SourceKind, Tally};

/// A stream with its count.
pub(crate) struct TallyRow {
    pub(crate) stream: String,
    pub(crate) count: Count,
    /// For each lack of the tally, the command that adds its messages.
    commands: Vec<Option<String>>,
    has_unknown_gap: bool,
}

pub(crate) fn tally_text(rows: &[TallyRow]) -> String {
    let mut cells = vec![["stream", "came back", "kept", "still missing"].map(str::to_owned)];
    cells.extend(rows.iter().flat_map(TallyRow::cells));

    let width = |column: usize| cells.iter().map(|row| row[column].chars().count()).max();
    let [names, returned, kept] = [0, 1, 2].map(|column| width(column).unwrap_or(0));
    let table = cells.iter().map(|[name, came_back, other, missing]| {
        format!("{name:names$}  {came_back:>returned$}  {other:>kept$}  {missing}")
    });
    let notes = rows.iter().flat_map(TallyRow::notes);
    let commands = rows.iter().flat_map(TallyRow::next_steps);
    table
        .chain(notes)
        .chain(commands)
        .collect::<Vec<_>>()
        .join("\n")
}

pub(crate) fn tally_json(rows: &[TallyRow]) -> Value {
    rows.iter().map(TallyRow::json).collect()
}

/// Adds the tallies to the text of a result, if there are any.
pub(crate) fn with_tally_text(text: String, rows: &[TallyRow]) -> String {
    if rows.is_empty() {
        return text;
    }
    format!("{text}\n{}", tally_text(rows))
}

/// Adds the tallies to the JSON object of a result, if there are any.
pub(crate) fn with_tally_json(mut result: Value, rows: &[TallyRow]) -> Value {
    if !rows.is_empty() {
        result["tally"] = tally_json(rows);
    }
    result
}

impl TallyRow {
    pub(crate) fn new(
        stream: String,
        count: Count,
        command_for: impl Fn(&Lack) -> Option<String>,
    ) -> Self {
        let commands = match &count {
            Count::Taken(tally) => tally.lacks.iter().map(command_for).collect(),
            Count::Omitted(_) | Count::Failed(_) => Vec::new(),
        };
        Self {
            stream,
            count,
            commands,
            has_unknown_gap: false,
        }
    }

    /// Adds that no source shows what the stream has received after its backup, and lost.
    pub(crate) fn with_unknown_gap(self) -> Self {
        Self {
            has_unknown_gap: true,
            ..self
        }
    }

    /// Each place with missing messages has a line.
    fn cells(&self) -> Vec<[String; 4]> {
        let ([came_back, kept], missing) = match &self.count {
            Count::Taken(tally) => (
                [tally.came_back, tally.kept].map(|figure| figure.to_string()),
                self.describe_missing(tally),
            ),
            Count::Omitted(reason) | Count::Failed(reason) => (
                ["?", "?"].map(str::to_owned),
                vec![format!("unknown: {reason}")],
            ),
        };
        let mut start = [self.stream.clone(), came_back, kept];
        let lines = missing.into_iter().map(|text| {
            let [name, came_back, kept] = std::mem::take(&mut start);
            [name, came_back, kept, text]
        });
        lines.collect()
    }

    fn describe_missing(&self, tally: &Tally) -> Vec<String> {
        let mut texts: Vec<_> = tally.lacks.iter().map(describe_lack).collect();
        if tally.destroyed > 0 {
            texts.push(format!("{}, which no source has", tally.destroyed));
        }
        let consumers = tally.lost_consumers.iter();
        texts.extend(
            consumers.map(|name| format!("consumer {name}, which the replaced stream had")),
        );
        let unread = tally.unread.iter();
        texts.extend(
            unread.map(|source| format!("unknown, because a source can't be read: {source}")),
        );
        if texts.is_empty() {
            texts.push(String::from("none that a backup or disk has"));
        }
        texts
    }

    fn next_steps(&self) -> impl Iterator<Item = String> {
        let commands = self.commands.iter().flatten();
        commands.map(|command| {
            format!(
                "To add missing messages to {}, run:\n  {command}",
                self.stream
            )
        })
    }

    fn notes(&self) -> Vec<String> {
        let Count::Taken(tally) = &self.count else {
            return Vec::new();
        };
        let stream = &self.stream;
        let reasons = [
            (tally.finished, "finished"),
            (tally.expired, "expired"),
            (tally.replaced, "replaced by newer ones"),
            (tally.deleted, "deleted before the failure"),
        ];
        let reasons: Vec<_> = reasons
            .iter()
            .filter(|(messages, _)| *messages > 0)
            .map(|(messages, reason)| format!("{} {reason}", count(*messages, "message")))
            .collect();

        let mut notes = Vec::new();
        if !reasons.is_empty() {
            notes.push(format!(
                "Not missing from {stream}: {}.",
                reasons.join(", ")
            ));
        }
        let unconfirmed = tally.unconfirmed.iter();
        notes.extend(unconfirmed.map(|jobs| describe_unconfirmed(stream, jobs)));
        if !tally.changed_settings.is_empty() {
            let settings = tally.changed_settings.join(", ");
            notes.push(format!(
                "Settings of {stream} that have changed: {settings}."
            ));
        }
        notes.extend(tally.repeats.iter().map(|(consumer, messages)| {
            let messages = count(*messages, "finished message");
            format!("Consumer {consumer} of {stream} will receive {messages} again.")
        }));
        if self.has_unknown_gap {
            notes.push(format!(
                "Unknown: whatever was published to {stream} after the backup, and was gone before this command."
            ));
        }
        let uncompared = tally.uncompared.iter();
        notes.extend(uncompared.map(|other| format!("{stream} was not compared with {other}.")));
        notes
    }

    fn json(&self) -> Value {
        let tally = match &self.count {
            Count::Taken(tally) => tally,
            Count::Omitted(reason) | Count::Failed(reason) => {
                return json!({ "stream": self.stream, "unknown": reason });
            }
        };
        let lacks = tally.lacks.iter().zip(&self.commands);
        let missing: Value = lacks
            .map(|(lack, command)| lack_json(lack, command.as_deref()))
            .collect();
        let unconfirmed = tally.unconfirmed.iter();
        let unconfirmed: Value = unconfirmed.map(|jobs| lack_json(jobs, None)).collect();
        json!({
            "stream": self.stream,
            "unknown": null,
            "came_back": tally.came_back,
            "kept": tally.kept,
            "finished": tally.finished,
            "unconfirmed": unconfirmed,
            "expired": tally.expired,
            "replaced": tally.replaced,
            "deleted": tally.deleted,
            "missing": missing,
            "destroyed": tally.destroyed,
            "lost_consumers": tally.lost_consumers,
            "changed_settings": tally.changed_settings,
            "repeated_deliveries": tally.repeats,
            "unread": tally.unread,
            "not_compared": tally.uncompared,
        })
    }
}

fn describe_lack(lack: &Lack) -> String {
    let amount = match lack.undecided {
        0 => lack.missing.to_string(),
        undecided => format!("{} to {}", lack.missing, lack.missing + undecided),
    };
    let directory = lack.directory.clone().unwrap_or_default();
    let directory = directory.display();
    let place = match &lack.kind {
        SourceKind::Mirror(name) => format!("{name} has, saved in {directory}"),
        SourceKind::Upstream(name) => format!(
            "its upstream {name} has between sequences {} and {}",
            lack.sequences.start(),
            lack.sequences.end()
        ),
        SourceKind::Replaced | SourceKind::Backup | SourceKind::Salvage => {
            format!("{directory} has")
        }
    };
    format!("{amount}, which {place}")
}

fn describe_unconfirmed(stream: &str, jobs: &Lack) -> String {
    format!(
        "Unknown: whether the workers of {stream} have acknowledged {} of those, because only deliveries can be counted. \
         If a worker was failing, run `lifeboat republish` on {} with --from {} --to {}.",
        jobs.undecided,
        jobs.directory.clone().unwrap_or_default().display(),
        jobs.sequences.start(),
        jobs.sequences.end()
    )
}

fn lack_json(lack: &Lack, command: Option<&str>) -> Value {
    let (source, stream) = match &lack.kind {
        SourceKind::Replaced => ("replaced", None),
        SourceKind::Backup => ("backup", None),
        SourceKind::Salvage => ("salvage", None),
        SourceKind::Mirror(name) => ("mirror", Some(name)),
        SourceKind::Upstream(name) => ("upstream", Some(name)),
    };
    json!({
        "messages": lack.missing,
        "undecided": lack.undecided,
        "source": source,
        "source_stream": stream,
        "directory": lack.directory.as_ref().map(|directory| directory.to_string_lossy()),
        "first_sequence": lack.sequences.start(),
        "last_sequence": lack.sequences.end(),
        "command": command,
    })
}
