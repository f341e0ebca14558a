//! Formats the plan of a recovery: what comes back, what is gone for good, which work is repeated, and which writes pause.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::Serialize;

use lifeboat_engine::internal::backup::BackupError;
use lifeboat_model::internal::accident::tell;
use lifeboat_model::internal::{count, list_names};
use lifeboat_repair::internal::{Bounds, Change, Forecast};
use lifeboat_triage::internal::Triage;
use lifeboat_triage::internal::recovery::{StreamSources, StreamTask, StreamWork};

/// The most rows of the table. The last one then has all further streams.
const MAX_ROWS: usize = 12;

#[derive(Debug, Clone, Serialize)]
pub(crate) struct PlanReport {
    pub(crate) streams: Vec<Forecast>,
    consumers: Vec<ConsumerForecast>,
    /// The streams whose consumers have repeated their work.
    accepted_repeats: Vec<String>,
    /// The streams that neither a server nor a backup has.
    given_up: Vec<String>,
    #[serde(rename = "saved_to")]
    saved_root: PathBuf,
    /// The streams that differ from a backup.
    #[serde(skip)]
    damaged: Vec<String>,
}

#[derive(Debug, Clone, Serialize)]
pub(crate) struct ConsumerForecast {
    pub(crate) stream: String,
    pub(crate) consumer: String,
    /// A work queue delivers all of its jobs.
    pub(crate) next_sequence: Option<u64>,
    /// Whether only a replacement of its stream gives it that position.
    pub(crate) replaces_stream: bool,
    pub(crate) obstacle: Option<String>,
}

impl PlanReport {
    pub(crate) fn new(
        work: &[StreamWork],
        streams: Vec<Forecast>,
        consumers: Vec<ConsumerForecast>,
        saved_root: PathBuf,
    ) -> Self {
        let labels_where = |matches: fn(&StreamTask) -> bool| {
            let matching = work.iter().filter(|work| matches(&work.task));
            matching.map(|work| work.label.clone()).collect()
        };
        Self {
            streams,
            consumers,
            accepted_repeats: labels_where(|task| *task == StreamTask::AcceptRepeats),
            given_up: labels_where(|task| *task == StreamTask::GiveUp),
            damaged: labels_where(|task| {
                matches!(
                    task,
                    StreamTask::Repair {
                        sources: StreamSources::Backups(_),
                        ..
                    }
                )
            }),
            saved_root,
        }
    }

    /// Whether it changes something, or accepts a loss to which the user has not agreed yet.
    pub(crate) fn needs_agreement(&self, is_agreed: impl Fn(&str) -> bool) -> bool {
        let mut rows = self.rows();
        rows.any(|forecast| forecast.change != Change::None || !is_agreed(&forecast.stream))
            || self
                .consumers
                .iter()
                .any(|consumer| consumer.obstacle.is_none())
            || !self.accepted_repeats.is_empty()
            || !self.given_up.is_empty()
    }

    pub(crate) fn has_remarks(&self) -> bool {
        !self.refused().is_empty()
            || self
                .streams
                .iter()
                .any(|forecast| !forecast.warnings.is_empty())
    }

    /// Returns where a stream is saved before its replacement. The name of an account can be any text.
    pub(crate) fn saved_directory(&self, label: &str) -> PathBuf {
        let (account, stream) = label.rsplit_once('/').unwrap_or(("", label));
        self.saved_root
            .join(account.replace(['/', '.'], "_"))
            .join(stream)
    }

    pub(crate) fn describe_failure(&self, label: &str, error: &BackupError) -> String {
        let mut forecasts = self.streams.iter();
        if forecasts.any(|forecast| forecast.stream == label && forecast.detaches_sources) {
            format!("{label} is not repaired, and its sources can be detached until it is: {error}")
        } else {
            format!("{label} is not repaired: {error}")
        }
    }

    /// Returns the streams and consumers that can't be repaired.
    pub(crate) fn refused(&self) -> Vec<String> {
        self.obstacles().map(|(label, _)| label).collect()
    }

    pub(crate) fn text(&self, triage: &Triage) -> String {
        let paragraphs = [
            tell(&triage.accidents),
            [self.table(), self.sentences()].concat(),
        ];
        let paragraphs = paragraphs.iter().filter(|lines| !lines.is_empty());
        paragraphs
            .map(|lines| lines.join("\n"))
            .collect::<Vec<_>>()
            .join("\n\n")
    }

    fn rows(&self) -> impl Iterator<Item = &Forecast> {
        let possible = self
            .streams
            .iter()
            .filter(|forecast| forecast.obstacle.is_none());
        possible.filter(|forecast| {
            forecast.change != Change::None || self.damaged.contains(&forecast.stream)
        })
    }

    fn obstacles(&self) -> impl Iterator<Item = (String, &String)> {
        let streams = self
            .streams
            .iter()
            .filter_map(|forecast| Some((forecast.stream.clone(), forecast.obstacle.as_ref()?)));
        let consumers = self
            .consumers
            .iter()
            .filter_map(|forecast| Some((forecast.label(), forecast.obstacle.as_ref()?)));
        streams.chain(consumers)
    }

    fn table(&self) -> Vec<String> {
        let rows: Vec<_> = self.rows().collect();
        if rows.is_empty() {
            return Vec::new();
        }
        let (shown, further) = rows.split_at(if rows.len() > MAX_ROWS {
            MAX_ROWS - 1
        } else {
            rows.len()
        });
        let mut cells = vec![["stream", "comes back", "gone for good", "plan"].map(str::to_owned)];
        cells.extend(shown.iter().map(|forecast| {
            let gone = describe_gone(forecast.lost(), forecast.unknown_since.is_some());
            [
                forecast.stream.clone(),
                forecast.comes_back.to_string(),
                gone,
                describe_change(forecast),
            ]
        }));
        if !further.is_empty() {
            let comes_back: u64 = further.iter().map(|forecast| forecast.comes_back).sum();
            let lost = further.iter().map(|forecast| forecast.lost()).sum();
            let gone = describe_gone(
                lost,
                further
                    .iter()
                    .any(|forecast| forecast.unknown_since.is_some()),
            );
            cells.push([
                format!("{} more", further.len()),
                comes_back.to_string(),
                gone,
                String::from("--dry-run --json lists each"),
            ]);
        }
        let width = |column: usize| cells.iter().map(|row| row[column].chars().count()).max();
        let [names, returns, losses] = [0, 1, 2].map(|column| width(column).unwrap_or(0));
        let lines = cells.iter().map(|[name, back, gone, change]| {
            format!("{name:names$}  {back:>returns$}  {gone:>losses$}  {change}")
        });
        lines.collect()
    }

    fn sentences(&self) -> Vec<String> {
        let mut lines: Vec<_> = self.streams.iter().flat_map(describe_details).collect();
        let consumers = self
            .consumers
            .iter()
            .filter(|consumer| consumer.obstacle.is_none());
        lines.extend(consumers.clone().map(ConsumerForecast::describe));

        let repeats = self.streams.iter().flat_map(|forecast| {
            let repeats = forecast.repeats.iter();
            repeats.map(|(consumer, messages)| format!("{}/{consumer} {messages}", forecast.stream))
        });
        let paused = self
            .streams
            .iter()
            .filter(|forecast| forecast.pauses_writes)
            .map(|forecast| forecast.stream.clone());
        let reloaded = consumers
            .filter(|consumer| consumer.replaces_stream)
            .map(|consumer| consumer.stream.clone());
        let listings = [
            (
                "Consumers can repeat up to this many finished messages",
                repeats.collect(),
            ),
            (
                "Work that was repeated already is accepted in",
                self.accepted_repeats.clone(),
            ),
            (
                "Gone for good, because no server and no backup has them",
                self.given_up.clone(),
            ),
            (
                "Writes pause during the replacement of",
                paused.chain(reloaded).collect(),
            ),
        ];
        let listings = listings.into_iter().filter(|(_, names)| !names.is_empty());
        lines.extend(
            listings.map(|(sentence, names)| format!("{sentence}: {}.", list_names(names))),
        );

        let replaces =
            |forecast: &Forecast| matches!(forecast.change, Change::Replace | Change::Realign);
        if self.streams.iter().any(replaces)
            || self
                .consumers
                .iter()
                .any(|consumer| consumer.replaces_stream)
        {
            let name = self.saved_root.file_name().unwrap_or_default().display();
            lines.push(format!("Replaced streams are saved first, in {name}."));
        }
        // Streams with the same obstacle share a line.
        let mut obstacles = BTreeMap::<_, Vec<_>>::new();
        for (label, obstacle) in self.obstacles() {
            obstacles.entry(obstacle).or_default().push(label);
        }
        lines.extend(obstacles.into_iter().map(|(obstacle, labels)| {
            format!("Not repaired: {}: {obstacle}.", list_names(labels))
        }));
        lines
    }
}

impl ConsumerForecast {
    fn label(&self) -> String {
        format!("{}/{}", self.stream, self.consumer)
    }

    fn describe(&self) -> String {
        let position = self
            .next_sequence
            .map(|next| format!(", and continues at sequence {next}"));
        format!(
            "The consumer {} returns{}.",
            self.label(),
            position.unwrap_or_default()
        )
    }
}

/// `is_open` says that further messages can be lost, of which no source knows.
pub(super) fn describe_gone(gone: Bounds, is_open: bool) -> String {
    match (gone.at_least, gone.at_most) {
        (0, 0) if is_open => String::from("unknown"),
        (0, 0) => String::from("none"),
        (least, _) if is_open && least > 0 => format!("at least {least}"),
        (least, most) if least == most => least.to_string(),
        (least, most) => format!("{least} to {most}"),
    }
}

/// Says what the restore of a stream takes from its copies, and which of them it replaces.
pub(crate) fn describe_family(forecasts: &[Forecast], stream: &str) -> Vec<String> {
    let mut sentences = Vec::new();
    for forecast in forecasts {
        let copy = &forecast.stream;
        if copy == stream {
            let copies = forecast.from_copies.iter();
            sentences.extend(copies.map(|(copy, messages)| {
                format!("it gets {} from {copy}", count(*messages, "message"))
            }));
        } else if forecast.change != Change::None {
            sentences.push(format!(
                "its copy {copy} is saved and replaced too, so that it has each message once"
            ));
            let details = describe_details(forecast);
            sentences.extend(
                details
                    .iter()
                    .map(|detail| detail.trim_end_matches('.').to_owned()),
            );
        }
    }
    sentences
}

fn describe_change(forecast: &Forecast) -> String {
    let change = match forecast.change {
        Change::None => "leave it, and accept its difference from the backup",
        Change::Create => "restore it",
        Change::Replace => "replace it, and keep what it has",
        Change::Realign => "replace it, so that it follows its upstream",
    };
    change.to_owned()
}

fn describe_details(forecast: &Forecast) -> Vec<String> {
    let stream = &forecast.stream;
    let copies = forecast.from_copies.iter();
    let mut lines: Vec<_> = copies
        .map(|(copy, messages)| {
            format!("{stream} gets {} from {copy}.", count(*messages, "message"))
        })
        .collect();
    lines.extend(
        forecast
            .settings
            .iter()
            .map(|(field, value)| format!("{stream} gets the setting {field} = {value}.")),
    );
    if !forecast.returning_consumers.is_empty() {
        lines.push(format!(
            "{stream} gets consumers back: {}.",
            list_names(&forecast.returning_consumers)
        ));
    }
    if forecast.duplicates > 0 {
        lines.push(format!(
            "{stream} has {} twice, and keeps one of each.",
            count(forecast.duplicates, "message")
        ));
    }
    if forecast.copied_again > 0 {
        let messages = count(forecast.copied_again, "message");
        lines.push(format!(
            "{stream} copies {messages} again, and its consumers receive them again."
        ));
    }
    lines.extend(
        forecast
            .warnings
            .iter()
            .map(|warning| format!("{stream}: {warning}.")),
    );
    lines
}
