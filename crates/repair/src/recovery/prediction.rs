//! Turns the merge of one stream into its forecast.

use super::forecast::{Change, Forecast};
use super::gap::Bounds;
use super::gather::Gathered;
use super::member::Member;
use lifeboat_engine::internal::backup::{Overrides, Result};
use lifeboat_engine::internal::newer::{MergeReport, Merged};
use lifeboat_engine::internal::undo::refusal;
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::{count, time_text};

const NANOSECONDS: i64 = 1_000_000_000;

impl Member<'_> {
    /// A source `restarts` when it notices that its upstream was replaced.
    pub(super) fn describe(
        &self,
        gathered: &Gathered,
        merged: &Merged,
        overrides: &Overrides,
        restarts: bool,
    ) -> Result<Forecast> {
        let (config, realignment, report) =
            (self.config()?, &merged.realignment, merged.reports.last());
        if realignment.only_copies > 0 {
            return Ok(Forecast {
                warnings: vec![format!(
                    "it stays as it is, because it has the only copy of {}, which its upstream can't take back; to make it follow again, back it up, delete it, and create it again",
                    count(realignment.only_copies, "message")
                )],
                ..Forecast::unchanged(&self.stream.label)
            });
        }
        if realignment.awaits_rejected_rollup && self.target.stops_copies_at_rollups() {
            return Err(refusal(
                &self.stream.name,
                "it has to copy messages again, but these servers would stop it at a rollup of its upstream; set allow_rollup_hdrs in it if that rollup may remove its messages too, or upgrade to nats-server 2.14",
            ));
        }
        let returned = report.map_or(
            merged.backup.scan.live.len(),
            MergeReport::returned_messages,
        );
        let mut forecast = Forecast {
            // The backup of a copy can have the duplicates that an earlier repair has removed.
            comes_back: returned.saturating_sub(realignment.rejected),
            from_copies: gathered.from_copies.clone(),
            left_out: report.map_or(0, MergeReport::missing_messages),
            duplicates: realignment.duplicates,
            copied_again: realignment.copied_again,
            repeats: report
                .map(MergeReport::possible_repeats)
                .unwrap_or_default(),
            returning_consumers: report
                .map(|report| report.returned_consumers().to_vec())
                .unwrap_or_default(),
            settings: overrides.set.iter().cloned().collect(),
            warnings: report.map(MergeReport::missing).unwrap_or_default(),
            ..Forecast::unchanged(&self.stream.label)
        };
        forecast.from_copies.retain(|_, _| forecast.comes_back > 0);
        let gains = forecast.comes_back > 0
            || !forecast.returning_consumers.is_empty()
            || !forecast.settings.is_empty();
        forecast.change = if self.info().is_none() {
            Change::Create
        } else if gains {
            Change::Replace
        } else if realignment.is_needed || restarts || self.is_interrupted() {
            Change::Realign
        } else {
            Change::None
        };
        let settings = StreamConfig::of(&config);
        forecast.pauses_writes = self.info().is_some() && settings.subjects().next().is_some();
        // A copy gets from its upstreams what it has received after its backup.
        if !settings.is_copy() {
            self.add_losses(&mut forecast, gathered, merged);
        }
        Ok(forecast)
    }

    /// Copies rely on the sequences of a stream, also if its backup has no message. An unused stream gets them back at no cost.
    pub(super) fn lacks_sequences(&self, merged: &Merged, has_copies: bool) -> Result<bool> {
        let is_copy = StreamConfig::of(&self.config()?).is_copy();
        Ok(self.running.as_ref().is_some_and(|running| {
            let is_behind = running.last_sequence() < merged.backup.last_sequence();
            is_behind && !is_copy && (has_copies || running.scan.live.is_empty())
        }))
    }

    fn add_losses(&self, forecast: &mut Forecast, gathered: &Gathered, merged: &Merged) {
        let removed = self.loss().map_or(0, |loss| loss.messages);
        forecast.gone = gathered
            .gap
            .lost(forecast.comes_back + forecast.left_out, removed);
        // Its limits would remove the messages again, as they have before a consumer received them.
        if merged.reports.iter().any(MergeReport::has_evicted) && forecast.comes_back == 0 {
            forecast.gone = Bounds {
                at_least: removed,
                at_most: removed.max(forecast.gone.at_most),
            };
        }
        // A copy has followed the stream until the accident, unless it was behind.
        let open_since_ns = gathered
            .gap
            .open_since_ns
            .filter(|_| gathered.from_copies.is_empty());
        forecast.unknown_since =
            open_since_ns.map(|time_ns| time_text(Some(time_ns - time_ns % NANOSECONDS)));
    }
}
