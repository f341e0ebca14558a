//! Predicts the repair of one stream, and checks that its restore can work.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;

use super::forecast::{Change, Forecast};
use super::gap::Bounds;
use super::gather::{Gathered, Witness};
use super::limits::find_lowered;
use super::member::Member;
use super::request::LossSource;
use crate::backup::blocking::run_blocking;
use crate::backup::error::Result;
use crate::backup::family::{CopyLink, Family, LinkedUpstream};
use crate::backup::newer::{Merge, MergeReport, MergeRequest, Merged};
use crate::backup::options::{IfExists, KeepNewer, RestoreOptions};
use crate::backup::overrides::Overrides;
use crate::backup::plan::plan_stream::{check_target, plan_stream};
use crate::backup::plan::restore_plan::RestorePlan;
use crate::backup::plan::target_account::TargetAccount;
use crate::backup::stream_backup::StreamBackup;
use crate::backup::undo::refusal;
use crate::jetstream::Connection;
use lifeboat_archive::internal::model::config::StreamConfig;
use lifeboat_archive::internal::model::count;
use lifeboat_archive::internal::model::finding::{Allowances, Kind, topics};
use lifeboat_archive::internal::time_text;

/// A copy takes 15 to 35 seconds to notice that its upstream was replaced (measured on 2.15.1), and a restored one connects at once.
/// So a copy up to this size is replaced even if it fits, unless it has publishers of its own.
const QUICK_REPLACEMENT_BYTES: u64 = 64 << 20;
const NANOSECONDS: i64 = 1_000_000_000;

/// A stream as it will be.
pub(super) struct Outcome {
    pub(super) forecast: Forecast,
    pub(super) content: Option<StreamBackup>,
    /// Not set if the stream stays as it is.
    pub(super) repair: Option<Repair>,
}

/// All that the restore of one stream needs.
pub(super) struct Repair {
    pub(super) label: String,
    pub(super) name: String,
    pub(super) connection: Connection,
    pub(super) backup: StreamBackup,
    pub(super) overrides: Overrides,
    /// The saved values of the limits that are still removing its messages.
    pub(super) limits: Vec<(String, Value)>,
    /// It has no upstreams, because those change before the restore.
    pub(super) family: Family,
    /// The links that the restore realigns.
    pub(super) links: Vec<UpstreamLink>,
    /// The labels of its upstreams that are repaired first.
    pub(super) repaired_upstreams: BTreeSet<String>,
    pub(super) allowances: Allowances,
    /// Not set if the repair of an upstream outdates it.
    pub(super) plan: Option<RestorePlan>,
}

#[derive(Clone)]
pub(super) struct UpstreamLink {
    pub(super) link: CopyLink,
    /// The label of the upstream.
    pub(super) upstream: String,
}

/// What a stream has to do with the others.
pub(super) struct Relations<'a> {
    /// The outcomes of the streams that are repaired before it, by their labels.
    pub(super) earlier: &'a BTreeMap<String, Outcome>,
    pub(super) witnesses: Vec<Witness>,
    /// The names of its copies in the same account that the recovery deals with.
    pub(super) later_copies: BTreeSet<String>,
    /// What its restore does to copies in other accounts that the recovery can't deal with.
    pub(super) harms: Vec<String>,
    pub(super) allowances: &'a Allowances,
}

impl Member<'_> {
    pub(super) async fn predict(&self, relations: Relations<'_>) -> Result<Outcome> {
        let links = self.find_links(relations.earlier);
        let mut outcome = Outcome {
            forecast: Forecast::unchanged(&self.stream.label),
            content: self.running.clone(),
            repair: None,
        };
        if self.loss().is_none() && links.is_empty() {
            return Ok(outcome);
        }
        let mut family = Family {
            later_copies: relations.later_copies,
            upstreams: Vec::new(),
            is_intact: self
                .loss()
                .is_none_or(|loss| loss.source == LossSource::Itself),
        };
        for UpstreamLink { link, upstream } in &links {
            if let Some(content) = &relations.earlier[upstream].content {
                family.upstreams.push(read_upstream(link, content).await?);
            }
        }
        let gathered = self.gather(relations.witnesses, &family).await?;
        let overrides = self.choose_settings()?;
        let merged = self.merge(&gathered.backup, &overrides, &family).await?;

        let mut repaired_upstreams: BTreeSet<_> = self.upstreams().into_values().collect();
        repaired_upstreams.retain(|label| {
            relations
                .earlier
                .get(label)
                .is_some_and(|upstream| upstream.repair.is_some())
        });
        let mut repaired_links = links
            .iter()
            .filter(|own| repaired_upstreams.contains(&own.upstream));
        let is_disconnected = repaired_links.clone().next().is_some();
        let restarts =
            self.target.restarts_sources() && repaired_links.any(|own| !own.link.is_mirror());
        outcome.forecast = self.describe(&gathered, &merged, &overrides, restarts)?;
        let is_optional = outcome.forecast.change == Change::None;
        let is_quick =
            merged.backup.bytes() <= QUICK_REPLACEMENT_BYTES && !outcome.forecast.pauses_writes;
        if is_optional && !(is_disconnected && is_quick && merged.realignment.only_copies == 0) {
            outcome.forecast.pauses_writes = false;
            return Ok(outcome);
        }

        let mut repair = Repair {
            label: self.stream.label.clone(),
            name: self.stream.name.clone(),
            connection: self.target.connection.clone(),
            backup: gathered.backup,
            limits: if self.is_in_service() {
                self.find_lowered_limits()?
            } else {
                Vec::new()
            },
            overrides,
            family: Family {
                upstreams: Vec::new(),
                ..family.clone()
            },
            links: if self.info().is_some() {
                links
            } else {
                Vec::new()
            },
            repaired_upstreams,
            allowances: relations.allowances.clone(),
            plan: None,
        };
        let warnings = match repair.check(self.target, family, relations.harms).await {
            Err(_) if is_optional => return Ok(outcome),
            checked => checked?,
        };
        if is_optional {
            outcome.forecast.change = Change::Realign;
        }
        outcome.forecast.warnings.extend(warnings);
        outcome.forecast.detaches_sources = repair.links.iter().any(|own| !own.link.is_mirror());
        Ok(Outcome {
            content: Some(merged.backup),
            repair: Some(repair),
            ..outcome
        })
    }

    /// A healthy copy is compared only with the upstreams that change. A queue has finished most of what its copies have.
    fn find_links(&self, earlier: &BTreeMap<String, Outcome>) -> Vec<UpstreamLink> {
        let is_compared = |upstream: &Outcome| {
            let config = upstream
                .content
                .as_ref()
                .and_then(|content| content.config().ok());
            config.is_some_and(|config| !StreamConfig::of(config).is_queue())
                && (self.loss().is_some() || upstream.repair.is_some())
        };
        let labels: BTreeSet<_> = self.upstreams().into_values().collect();
        let labels = labels
            .into_iter()
            .filter(|label| earlier.get(label).is_some_and(is_compared));
        let links = labels.flat_map(|upstream| {
            let links = self.links_to(&upstream).into_iter();
            links.map(move |link| UpstreamLink {
                link,
                upstream: upstream.clone(),
            })
        });
        links.collect()
    }

    /// The limits from before the accident return. All other settings stay as they are now.
    fn choose_settings(&self) -> Result<Overrides> {
        let mut set = self.find_lowered_limits()?;
        if self.loss().is_some_and(|loss| loss.leaves_memory) {
            set.push((String::from("storage"), Value::from("file")));
        }
        Ok(Overrides {
            set,
            ..Overrides::default()
        })
    }

    fn find_lowered_limits(&self) -> Result<Vec<(String, Value)>> {
        let was_accident = self.loss().is_some_and(|loss| loss.has_lowered_limit);
        match self.backups.first().filter(|_| was_accident) {
            Some(saved) => Ok(find_lowered(saved.config()?, &self.config()?)),
            None => Ok(Vec::new()),
        }
    }

    async fn merge(
        &self,
        backup: &StreamBackup,
        overrides: &Overrides,
        family: &Family,
    ) -> Result<Merged> {
        let Some(running) = &self.running else {
            return Ok(Merged::unchanged(backup.clone()));
        };
        let request = MergeRequest {
            stream: self.stream.name.clone(),
            config: overrides.apply(&self.config()?)?,
            only_consumer: None,
            family: family.clone(),
        };
        let merge = Merge::begin(backup.clone(), request, &self.scratch).await?;
        let merge = merge
            .add(
                &self.target.connection,
                &running.files.path,
                self.is_in_service(),
            )
            .await?;
        merge.finish().await
    }

    /// A source `restarts` when it notices that its upstream was replaced.
    fn describe(
        &self,
        gathered: &Gathered,
        merged: &Merged,
        overrides: &Overrides,
        restarts: bool,
    ) -> Result<Forecast> {
        let (config, realignment, report) =
            (self.config()?, merged.realignment, merged.reports.last());
        if realignment.only_copies > 0 {
            return Ok(Forecast {
                warnings: vec![format!(
                    "it stays as it is, because it has the only copy of {}, which its upstream can't take back",
                    count(realignment.only_copies, "message")
                )],
                ..Forecast::unchanged(&self.stream.label)
            });
        }
        let returned = report.map_or(
            merged.backup.scan.live.len(),
            MergeReport::returned_messages,
        );
        let mut forecast = Forecast {
            // The backup of a copy can have the duplicates that an earlier repair has removed.
            comes_back: returned.saturating_sub(realignment.duplicates),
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

impl Repair {
    pub(super) fn options(&self, family: Family) -> RestoreOptions {
        RestoreOptions {
            overrides: self.overrides.clone(),
            if_exists: IfExists::Replace,
            keep_newer: Some(KeepNewer {
                family: Some(family),
                ..KeepNewer::default()
            }),
            allowances: self.allowances.clone(),
            ..RestoreOptions::default()
        }
    }

    pub(super) async fn plan_restore(
        &self,
        target: &TargetAccount,
        options: &RestoreOptions,
    ) -> Result<RestorePlan> {
        let mut plan = plan_stream(target, &self.backup, options).await?;
        check_target(target, &self.backup, options, &mut plan).await?;
        Ok(plan)
    }

    /// Fails if the restore would be refused. Returns what the restored stream would lack, and the harms that the user allows.
    async fn check(
        &mut self,
        target: &TargetAccount,
        family: Family,
        harms: Vec<String>,
    ) -> Result<Vec<String>> {
        let mut plan = self.plan_restore(target, &self.options(family)).await?;
        // The other findings can be about an upstream as it is now. The restore checks them again.
        if !self.repaired_upstreams.is_empty() {
            plan.findings
                .retain(|finding| finding.kind() == Kind::Obstacle);
        }
        plan.findings.add_all(topics::HARMED_COPIES, harms);
        if let refusals @ [_, ..] = &plan.refusals()[..] {
            return Err(refusal(&self.name, refusals.join("; ")));
        }
        let warnings = [plan.findings.texts(Kind::Incomplete), plan.allowed_harms()].concat();
        self.plan = (self.repaired_upstreams.is_empty() && self.links.is_empty()).then_some(plan);
        Ok(warnings)
    }
}

pub(super) async fn read_upstream(
    link: &CopyLink,
    upstream: &StreamBackup,
) -> Result<Arc<LinkedUpstream>> {
    let (link, upstream) = (link.clone(), upstream.clone());
    Ok(Arc::new(
        run_blocking(move || link.with_upstream(&upstream)).await??,
    ))
}
