//! Makes the backups of mirrors and streams with sources fit those of their upstreams.
//!
//! A copy that was saved earlier than its upstream lacks what it received in between, and the upstream may have removed
//! that. A copy that was saved later is ahead, and would skip the next messages of its upstream after a restore.

use std::collections::BTreeSet;
use std::fs;

use serde_json::Value;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::joint::{JointRun, Selected};
use super::run::Amendment;
use crate::backup::error::{BackupError, Result};
use crate::backup::plan::backup_span::BackupSpan;
use crate::backup::plan::copies::surviving_upstreams::find_misfits;
use crate::backup::save::preflight::fetch_info;
use crate::backup::stream_backup::StreamBackup;
use crate::copies::UpstreamName;
use crate::links::{Extent, Handover, Lead, Link, find_next_copied};
use lifeboat_archive::internal::offline::{Manifest, is_mirror};
use lifeboat_model::internal::copy_configs;

/// A stream that copies another one.
struct SavedLink {
    copy: Selected,
    upstream: Selected,
    /// How the messages of the copy name the upstream.
    header_key: String,
    is_mirror: bool,
}

impl JointRun<'_, '_> {
    /// Saves copies again that lack messages, and extends the upstreams of copies that are ahead.
    pub(crate) async fn align_copies(&mut self) {
        let links = self.links();
        let mut extended = BTreeSet::new();
        let mut completed = BTreeSet::new();
        for link in &links {
            match self.close_gap(link).await {
                Ok(true) => drop(completed.insert(&link.copy)),
                Ok(false) => {}
                Err(error) => self.report_failure(link, &error),
            }
        }
        for link in &links {
            let is_moved =
                completed.contains(&link.copy) || (link.is_mirror && extended.contains(&link.copy));
            match self.extend_upstream(link, is_moved).await {
                Ok(true) => drop(extended.insert(link.upstream.clone())),
                Ok(false) => {}
                Err(error) => self.report_failure(link, &error),
            }
        }
        for link in &links {
            if let Err(error) = self.compare_runs(link).await {
                self.report_failure(link, &error);
            }
        }
    }

    /// Compares a copy with its upstream as a restore would, if an earlier run has saved only one of them. The upstream can
    /// have begun again in between.
    async fn compare_runs(&mut self, link: &SavedLink) -> Result<()> {
        let both = [&link.copy, &link.upstream];
        let is_kept = both.map(|(index, name)| self.runs[*index].summary.kept.contains(name));
        if is_kept[0] == is_kept[1] || self.manifests(link).is_none() {
            return Ok(());
        }
        let [copy, upstream] = both.map(|(index, name)| self.runs[*index].directory.join(name));
        let copy = StreamBackup::open(&copy).await?;
        let (upstream, config) = (StreamBackup::open(&upstream).await?, copy.config()?);
        let is_it = |one: &&Value| {
            UpstreamName::of(one).is_some_and(|name| name.header_key() == link.header_key)
        };
        let own = Vec::from_iter(
            copy_configs(config)
                .filter(is_it)
                .map(|one| (one, &upstream)),
        );
        for misfit in find_misfits(&copy, config, &own, &BackupSpan::default()).await? {
            self.runs[link.copy.0].report(format!(
                "stream {} and its upstream were saved by different runs: {}. Back up both to a new directory",
                link.copy.1, misfit.text
            ));
        }
        Ok(())
    }

    /// Returns the links between the selected streams. Those of a copy come before those of its upstream.
    fn links(&self) -> Vec<SavedLink> {
        let mut links = Vec::new();
        for copy in self.groups.iter().flatten() {
            let run = &self.runs[copy.0];
            let Some(config) = run.selection.config(&copy.1) else {
                continue;
            };
            let upstreams = UpstreamName::all_of(config).filter_map(|one| {
                Some((
                    one.header_key(),
                    self.by_key.get(&one.key(run.connection)?)?,
                ))
            });
            links.extend(BTreeSet::from_iter(upstreams).into_iter().map(
                |(header_key, upstream)| SavedLink {
                    copy: copy.clone(),
                    upstream: upstream.clone(),
                    header_key,
                    is_mirror: is_mirror(config),
                },
            ));
        }
        links
    }

    fn report_failure(&mut self, link: &SavedLink, error: &BackupError) {
        let (copy, upstream) = (self.label(&link.copy), self.label(&link.upstream));
        if !error.is_stream_not_found() {
            self.runs[link.copy.0].report(format!(
                "it is unknown whether the backups of {copy} and its upstream {upstream} fit together: {error}"
            ));
        }
    }

    fn manifests(&self, link: &SavedLink) -> Option<(Manifest, Manifest)> {
        self.manifest(&link.copy).zip(self.manifest(&link.upstream))
    }

    /// Whether a copy has received a message since its backup that the later backup of its upstream may lack.
    async fn has_gap(&self, link: &SavedLink) -> Result<bool> {
        let start = self.start_of(&link.upstream);
        let (Some((copy, upstream)), Some(start)) = (self.manifests(link), start) else {
            return Ok(false);
        };
        let is_queue = self.is_queue(&link.upstream);
        let is_followed = is_queue && self.is_queue(&link.copy) && self.may_change(&link.copy);
        let (run, name) = (&self.runs[link.copy.0], &link.copy.1);
        let handover = Handover {
            start: Extent {
                first: start.state.first_seq,
                last: start.state.last_seq,
                messages: start.state.messages,
            },
            saved: Extent {
                first: upstream.first_sequence,
                last: upstream.last_sequence,
                messages: upstream.messages,
            },
            is_queue,
            is_resumed: run.summary.kept.contains(name),
        };
        let is_saved_later = is_later(&upstream, &copy) && self.is_saved_now(&link.upstream);
        if !is_saved_later || is_followed || !handover.can_have_gap() {
            return Ok(false);
        }

        let now = fetch_info(run.connection, name).await?;
        let next =
            find_next_copied(run.connection, &now, &link.header_key, copy.last_sequence).await;
        let next = next.map_err(BackupError::request(format!("reading {name}")))?;
        Ok(next.is_some_and(|next| handover.lacks(next)))
    }

    /// Gives a copy the messages that its upstream may lack. Returns whether it has changed.
    async fn close_gap(&mut self, link: &SavedLink) -> Result<bool> {
        if !self.has_gap(link).await? {
            return Ok(false);
        }
        let run = &mut self.runs[link.copy.0];
        let (name, path) = (&link.copy.1, run.directory.join(&link.copy.1));
        if !run.may_change(name) {
            run.report(format!(
                "messages moved from {} to {name} between their backups, and are in neither. Back up both to a new directory",
                link.upstream.1
            ));
            return Ok(false);
        }
        // A later backup of a queue would lack the jobs that have left it.
        if run.selection.is_queue(name) {
            run.amend(name, Amendment::NewMessages).await?;
            return Ok(true);
        }
        if path.exists() {
            fs::remove_dir_all(&path).map_err(BackupError::io("removing", &path))?;
        }
        run.summary.kept.retain(|kept| kept != name);
        run.summary.streams.remove(name);
        self.save(vec![link.copy.clone()]).await;
        Ok(true)
    }

    /// Marks all sequences that a copy can have as used in the backup of its upstream. Returns whether that changed it.
    async fn extend_upstream(&mut self, link: &SavedLink, is_moved: bool) -> Result<bool> {
        let Some((copy, upstream)) = self.manifests(link) else {
            return Ok(false);
        };
        // Queues are completed after their backups.
        let are_queues = [&link.copy, &link.upstream].map(|name| self.is_queue(name));
        if !is_moved && !is_later(&copy, &upstream) && are_queues != [true; 2] {
            return Ok(false);
        }
        let (index, name) = &link.upstream;
        let last = match link.is_mirror {
            true => copy.last_sequence,
            // A finished backup was checked when its copy was saved.
            false if !self.may_change(&link.copy) => return Ok(false),
            false => (fetch_info(self.runs[*index].connection, name).await?.state).last_seq,
        };
        let saved = Link::between(last, upstream.last_sequence).judge();
        let Some(ahead) = saved.lead().map(Lead::messages) else {
            return Ok(false);
        };
        let (run, copy) = (&mut self.runs[*index], &link.copy.1);
        if !run.may_change(name) {
            let (kind, bound) = if link.is_mirror {
                ("mirror", "")
            } else {
                ("stream", "up to ")
            };
            run.report(format!(
                "{kind} {copy} was saved later than its upstream {name}, and has {bound}{ahead} more messages: after a \
                 restore, it would skip as many new ones. Back up both to a new directory"
            ));
            return Ok(false);
        }
        // The backup of a stream that has gone back must not end beyond that stream.
        let end = match link.is_mirror {
            true => match fetch_info(run.connection, name).await {
                Err(error) if error.is_stream_not_found() => last,
                now => now?.state.last_seq,
            },
            false => last,
        };
        if let Some(lead) = Link::between(last, end).judge().lead() {
            run.report(format!(
                "mirror {copy} is ahead of its upstream {name}, so {}, also after a restore; run `lifeboat triage`",
                lead.describe()
            ));
            return Ok(false);
        }
        run.amend(name, Amendment::LastSequence(last)).await?;
        Ok(true)
    }
}

fn is_later(manifest: &Manifest, other: &Manifest) -> bool {
    let time = |manifest: &Manifest| OffsetDateTime::parse(&manifest.taken_at, &Rfc3339).ok();
    time(manifest) > time(other)
}
