//! Predicts the repair of one stream, and checks that its restore can work.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::Value;

use super::forecast::{Change, Forecast};
use super::gather::Witness;
use super::limits::find_lowered;
use super::member::Member;
use super::request::{LossSource, RecoveryRequest};
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::{
    FollowerHealth, IfExists, KeepNewer, Overrides, RestoreOptions, RestorePlan, Result,
    StreamBackup, TargetAccount, check_target, plan_stream, run_blocking,
};
use lifeboat_engine::internal::family::{CopyLink, Family, LinkedUpstream};
use lifeboat_engine::internal::newer::{Merge, MergeRequest, Merged};
use lifeboat_engine::internal::preservation::{Removal, Replacement, UpstreamState};
use lifeboat_engine::internal::undo::refusal;
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::finding::{Kind, topics};

/// A copy takes 15 to 35 seconds to notice that its upstream was replaced (measured on 2.15.1), and a restored one connects at once.
/// So a copy up to this size is replaced even if it fits, unless it has publishers of its own.
const QUICK_REPLACEMENT_BYTES: u64 = 64 << 20;

/// A stream as it will be.
pub(super) struct Outcome {
    pub(super) forecast: Forecast,
    pub(super) content: Option<StreamBackup>,
    /// The sequences that its realignment removes.
    pub(super) withdrawn: Sequences,
    /// Not set if the stream stays as it is.
    pub(super) repair: Option<Repair>,
}

/// All that the restore of one stream needs.
pub(super) struct Repair {
    pub(super) label: String,
    pub(super) name: String,
    pub(super) connection: Connection,
    pub(super) backup: StreamBackup,
    /// They have no family.
    options: RestoreOptions,
    /// The saved values of the limits that are still removing its messages.
    pub(super) limits: Vec<(String, Value)>,
    /// It has no upstreams, because those change before the restore.
    pub(super) family: Family,
    /// The links that the restore realigns.
    pub(super) links: Vec<UpstreamLink>,
    /// The labels of its upstreams that are repaired first.
    pub(super) repaired_upstreams: BTreeSet<String>,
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
    pub(super) has_copies: bool,
    pub(super) witnesses: Vec<Witness>,
    /// The names of its copies in the same account that the recovery deals with.
    pub(super) later_copies: BTreeSet<String>,
    /// What its restore does to copies in other accounts that the recovery can't deal with.
    pub(super) harms: Vec<String>,
    pub(super) request: RecoveryRequest<'a>,
}

impl Member<'_> {
    pub(super) async fn predict(&self, relations: Relations<'_>) -> Result<Outcome> {
        let links = self.find_links(relations.earlier);
        let mut outcome = Outcome {
            forecast: Forecast::unchanged(&self.stream.label),
            content: self.running.clone(),
            withdrawn: Sequences::new(),
            repair: None,
        };
        if self.loss().is_none() && links.is_empty() {
            return Ok(outcome);
        }
        let mut family = self.read_family(&links, &relations).await?;
        let gathered = self.gather(relations.witnesses, &family).await?;
        let requested = relations.request.requested;
        let options = match requested.filter(|_| self.loss().is_some()) {
            Some(options) => options.clone(),
            None => self.choose_options(relations.request)?,
        };
        let merged = self
            .merge(&gathered.backup, &options.overrides, &family)
            .await?;

        let mut repaired_upstreams: BTreeSet<_> = self.upstreams().into_values().collect();
        repaired_upstreams.retain(|label| {
            relations
                .earlier
                .get(label)
                .is_some_and(|upstream| upstream.repair.is_some())
        });
        let mut repaired_links = links
            .iter()
            .filter(|linked| repaired_upstreams.contains(&linked.upstream));
        let is_disconnected = repaired_links.clone().next().is_some();
        let restarts =
            self.target.restarts_sources() && repaired_links.any(|linked| !linked.link.is_mirror());
        outcome.forecast = self.describe(&gathered, &merged, &options.overrides, restarts)?;
        let is_requested = requested.is_some() && self.loss().is_some();
        if outcome.forecast.change == Change::None
            && (is_requested || self.lacks_sequences(&merged, relations.has_copies)?)
        {
            outcome.forecast.change = Change::Replace;
        }
        let is_optional = outcome.forecast.change == Change::None;
        let is_quick = merged.backup.bytes() <= QUICK_REPLACEMENT_BYTES
            && merged.realignment.only_copies == 0
            && !outcome.forecast.pauses_writes;
        if is_optional && !(is_disconnected && is_quick && requested.is_none()) {
            outcome.forecast.pauses_writes = false;
            return Ok(outcome);
        }

        family.shown_removal = self
            .find_removal(&gathered.backup, &merged, &options.overrides, &family)
            .await?;
        family.surviving_jobs = self.find_surviving_jobs(&merged)?;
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
            options,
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
        outcome.forecast.detaches_sources =
            repair.links.iter().any(|linked| !linked.link.is_mirror());
        Ok(Outcome {
            content: Some(merged.backup),
            withdrawn: merged.realignment.withdrawn,
            repair: Some(repair),
            ..outcome
        })
    }

    /// Reads the upstreams of a copy as they will be.
    async fn read_family(
        &self,
        links: &[UpstreamLink],
        relations: &Relations<'_>,
    ) -> Result<Family> {
        let mut family = Family {
            later_copies: relations.later_copies.clone(),
            followers: relations.request.system.map(|system| FollowerHealth {
                system: system.clone(),
                account: self.stream.account.clone(),
            }),
            is_intact: self
                .loss()
                .is_none_or(|loss| loss.source == LossSource::Itself),
            ..Family::default()
        };
        for UpstreamLink { link, upstream } in links {
            let Outcome {
                content, withdrawn, ..
            } = &relations.earlier[upstream];
            if let Some(content) = content {
                family.fitted_upstreams.insert(link.upstream_key.clone());
                family
                    .upstreams
                    .push(read_upstream(link, content, withdrawn.clone()).await?);
            }
        }
        Ok(family)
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
    fn choose_options(&self, request: RecoveryRequest<'_>) -> Result<RestoreOptions> {
        let mut set = self.find_lowered_limits()?;
        if self.loss().is_some_and(|loss| loss.leaves_memory) {
            set.push((String::from("storage"), Value::from("file")));
        }
        Ok(RestoreOptions {
            overrides: Overrides {
                set,
                ..Overrides::default()
            },
            if_exists: IfExists::Replace,
            allowances: request.allowances.clone(),
            ..RestoreOptions::default()
        })
    }

    /// A lowered limit also removes jobs that no worker has finished.
    fn find_surviving_jobs(&self, merged: &Merged) -> Result<Sequences> {
        let only_workers_remove =
            StreamConfig::of(&self.config()?).is_queue() && self.find_lowered_limits()?.is_empty();
        let report = merged
            .reports
            .last()
            .filter(|_| only_workers_remove && self.is_in_service());
        Ok(report
            .map(|report| report.common.clone())
            .unwrap_or_default())
    }

    fn find_lowered_limits(&self) -> Result<Vec<(String, Value)>> {
        let was_accident = self.loss().is_some_and(|loss| loss.has_lowered_limit);
        match self.backups.first().filter(|_| was_accident) {
            Some(saved) => Ok(find_lowered(saved.config()?, &self.config()?)),
            None => Ok(Vec::new()),
        }
    }

    async fn find_removal(
        &self,
        backup: &StreamBackup,
        merged: &Merged,
        overrides: &Overrides,
        family: &Family,
    ) -> Result<Removal> {
        let Some(running) = self.running.clone() else {
            return Ok(Removal::default());
        };
        let replacement = Replacement {
            running,
            backup: backup.clone(),
            merged: merged.backup.clone(),
            config: overrides.apply(&self.config()?)?,
            consumers: merged.backup.consumers.clone(),
            replaced_consumer: None,
            upstreams: family.upstream_snapshots(),
        };
        Box::pin(replacement.find_removal(&self.target.connection, UpstreamState::Final)).await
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
}

impl Repair {
    pub(super) fn options(&self, family: Family) -> RestoreOptions {
        RestoreOptions {
            keep_newer: Some(KeepNewer {
                family: Some(family),
                ..KeepNewer::default()
            }),
            ..self.options.clone()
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
    withdrawn: Sequences,
) -> Result<Arc<LinkedUpstream>> {
    let (link, upstream) = (link.clone(), upstream.clone());
    Ok(Arc::new(
        run_blocking(move || link.with_upstream(&upstream, withdrawn)).await??,
    ))
}
