//! The plan for the restore of an account: its streams in their order, and what prevents it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use super::backup_span::BackupSpan;
use super::copies::kept_upstreams::check_copies_of_kept;
use super::missing_permissions::MissingPermissions;
use super::restore_plan::RestorePlan;
use super::target_account::TargetAccount;
use crate::backup::error::{BackupError, Result};
use crate::backup::stream_backup::StreamBackup;
use crate::copies::UpstreamName;
use lifeboat_model::internal::finding::{Allowances, Findings};

/// What a restore of an account would do.
#[derive(Debug, Default)]
pub struct AccountPlan {
    pub directory: PathBuf,
    pub(crate) span: BackupSpan,
    /// The streams, with origins before their mirrors. The streams of a group are restored in parallel.
    pub groups: Vec<Vec<PlannedStream>>,
    /// Streams that cannot be restored, by name.
    pub not_restorable: BTreeMap<String, BackupError>,
    /// Limits of the account or its servers that the streams exceed together.
    pub exceeded_limits: Vec<String>,
    /// The permissions that the user lacks for some of the streams.
    pub missing_permissions: Option<MissingPermissions>,
    /// The findings that belong to the plan of no stream, such as a stream that the backup lacks.
    pub findings: Findings,
    /// The findings that the user accepts.
    pub allowances: Allowances,
}

/// A backup that was opened, and the plan for its restore.
#[derive(Debug)]
pub struct PlannedStream {
    pub backup: StreamBackup,
    pub plan: RestorePlan,
}

impl AccountPlan {
    /// Returns the plans of all streams in the order of their restore.
    pub fn streams(&self) -> impl Iterator<Item = &RestorePlan> {
        self.groups.iter().flatten().map(|planned| &planned.plan)
    }

    /// Returns the findings of the account and of its streams.
    pub fn all_findings(&self) -> Findings {
        let mut findings = self.findings.clone();
        for plan in self.streams() {
            findings.extend(plan.findings.clone().about_stream(&plan.stream));
        }
        findings
    }

    /// Returns the directory of the backup of each stream.
    pub fn backups(&self) -> BTreeMap<String, PathBuf> {
        let streams = self.groups.iter().flatten();
        streams
            .map(|planned| {
                (
                    planned.plan.stream.clone(),
                    planned.backup.files.path.clone(),
                )
            })
            .collect()
    }

    /// Returns a sentence for each harm that the user does not accept. One such harm stops the whole restore, because the
    /// plans of other streams can count on the stream that causes it.
    pub fn refused_harms(&self) -> Vec<String> {
        self.allowances.refusals(&self.all_findings())
    }

    /// Checks that the restore can start.
    ///
    /// # Errors
    /// [`BackupError::AccountNotRestorable`] if the streams exceed the limits of the account, if no stream can be
    /// restored, if a harm is not allowed, or if `all_or_nothing` is set and one of them cannot be restored.
    pub fn check(&self, all_or_nothing: bool) -> Result<()> {
        let mut reasons = self.exceeded_limits.clone();
        reasons.extend(self.refused_harms());
        if all_or_nothing || self.streams().next().is_none() {
            let not_restorable = self.not_restorable.iter();
            reasons.extend(not_restorable.map(|(name, error)| format!("{name}: {error}")));
        }
        if reasons.is_empty() {
            return Ok(());
        }
        Err(BackupError::AccountNotRestorable(reasons.join("; ")))
    }

    pub(crate) fn planned_mut(
        &mut self,
    ) -> impl Iterator<Item = (&StreamBackup, &mut RestorePlan)> {
        let all = self.groups.iter_mut().flatten();
        all.map(|planned| (&planned.backup, &mut planned.plan))
    }

    /// Returns the streams whose archives are sent.
    pub(crate) fn restored_mut(&mut self) -> Vec<(&StreamBackup, &mut RestorePlan)> {
        let sent = self.planned_mut().filter(|(_, plan)| plan.sends_messages());
        sent.collect()
    }

    /// Returns the backup of a stream that exists, and is kept.
    pub fn kept(&self, stream: &str) -> Option<&StreamBackup> {
        let mut planned = self.groups.iter().flatten();
        let found = planned.find(|planned| planned.plan.stream == stream);
        found
            .filter(|planned| !planned.plan.sends_messages())
            .map(|planned| &planned.backup)
    }

    /// Checks the existing copies of the streams that are kept.
    pub(super) async fn check_kept_streams(&self, target: &TargetAccount) -> Findings {
        let (mut kept, mut restored) = (BTreeMap::new(), BTreeSet::new());
        for PlannedStream { backup, plan } in self.groups.iter().flatten() {
            if plan.sends_messages() {
                restored.insert(plan.stream.as_str());
            } else {
                kept.insert(plan.stream.as_str(), backup);
            }
        }
        check_copies_of_kept(target, &kept, &restored, &self.span).await
    }

    /// Moves some streams to a plan of their own.
    pub fn take(&mut self, names: &BTreeSet<String>) -> Self {
        let groups = self.groups.iter_mut();
        let groups = groups.map(|group| {
            group
                .extract_if(.., |planned| names.contains(&planned.plan.stream))
                .collect()
        });
        Self {
            directory: self.directory.clone(),
            groups: groups.collect(),
            ..Self::default()
        }
    }

    /// Moves a stream to `not_restorable`.
    pub(crate) fn reject(&mut self, stream: &str, reasons: String) {
        self.take(&BTreeSet::from([stream.to_owned()]));
        let error = BackupError::NotRestorable {
            stream: stream.to_owned(),
            reasons,
        };
        self.not_restorable.insert(stream.to_owned(), error);
    }

    /// Rejects the copies that can be ahead of an upstream that is refused. They would adjust to the stream that is in its
    /// way, and lose or repeat messages once that is replaced.
    pub(crate) fn reject_copies_of(&mut self, is_refused: impl Fn(UpstreamName<'_>) -> bool) {
        let harmed = (self.streams()).filter(|plan| plan.sends_messages() && plan.has_harm);
        let waiting: Vec<_> = harmed
            .filter_map(|copy| {
                let upstream = UpstreamName::all_of(&copy.config).find(|name| is_refused(*name))?;
                Some((copy.stream.clone(), upstream.label()))
            })
            .collect();
        for (copy, upstream) in waiting {
            self.reject(&copy, format!(
                "it can be ahead of its upstream {upstream}, which can't be restored; restore that first, or select only this stream with --include"
            ));
        }
    }
}
