//! The recovery cluster, and the mirrors that replace lost streams.

use super::Scope;
use crate::at::{At, Result, SpecError};
use lifeboat_check::model::StreamSource;
use lifeboat_model::internal::config::StreamConfig;

impl Scope {
    pub fn has_unused_recovery_cluster(&self) -> bool {
        let is_used = self.has_failed_over || self.setup.has_leaf_nodes();
        self.setup.recovery_cluster.is_some() && !is_used
    }

    /// Checks that a step can name the first cluster, because the others use the recovery cluster.
    pub fn first_cluster(&self, at: &At<bool>) -> Result<()> {
        if self.has_failed_over {
            return Ok(());
        }
        Err(at.error("`first_cluster` needs an earlier step `fail_over = {}`"))
    }

    pub fn fail_over(&mut self) -> Result<()> {
        if let Some((name, started)) = self.transfers.first_key_value() {
            let message = format!("end the transfer of backup `{name}` before the failover");
            return Err(SpecError {
                span: started.clone(),
                message,
            });
        }
        if self.has_failed_over {
            return Err(self.step_error("an earlier step fails over already"));
        }
        if self.setup.recovery_cluster.is_none() {
            let message = "there is no cluster to fail over to: add a [recovery_cluster] table";
            return Err(self.step_error(message));
        }
        self.has_failed_over = true;
        self.added_nodes = 0;
        self.node_names.clear();
        self.former_names.clear();
        self.disk_copies.clear();
        Ok(())
    }

    /// Records that a step promotes a mirror.
    pub fn promote(&mut self, mirror: &At<String>) -> Result<()> {
        let stream = self.declared_stream(mirror)?;
        if stream.has_standby {
            if !self.has_failed_over {
                let message = "its standby is in the recovery cluster: add a step `fail_over = {}` before this one";
                return Err(mirror.error(message));
            }
            self.effects.restores = true;
        } else if !matches!(stream.source, StreamSource::Mirror(_)) {
            return Err(mirror.error(format!("`{mirror}` is not a mirror and has no standby")));
        } else {
            let mut streams = self.setup.streams.iter();
            let is_involved =
                |name: &String| *name == stream.name || stream.source.upstreams().contains(name);
            if streams.any(|one| is_involved(&one.name) && !one.details.routing.is_identity()) {
                let message = "filters or subject transforms keep it from replacing its upstream";
                return Err(mirror.error(message));
            }
        }
        // Labs repeat a promotion that failed.
        self.promoted.insert((**mirror).clone());
        Ok(())
    }

    /// Checks that an earlier step promotes a mirror, or the standby of a stream.
    pub fn promoted(&self, mirror: &At<String>) -> Result<()> {
        self.declared_stream(mirror)?;
        if self.promoted.contains(&**mirror) {
            return Ok(());
        }
        Err(mirror.error(format!("no earlier step promotes `{mirror}`")))
    }

    /// Records that a step returns from a promoted mirror to its upstream.
    pub fn fail_back(&mut self, mirror: &At<String>) -> Result<()> {
        if self.declared_stream(mirror)?.has_standby {
            let message = format!("`{mirror}` has a standby: only promoted mirrors can fail back");
            return Err(mirror.error(message));
        }
        self.promoted(mirror)?;
        for upstream in self.declared_stream(mirror)?.source.upstreams() {
            if StreamConfig::of(&self.find_stream(upstream, mirror)?.config).is_queue() {
                let message = format!(
                    "`{upstream}` would lose its messages: it is created again without consumers, and keeps only what they need"
                );
                return Err(mirror.error(message));
            }
        }
        // It can be promoted again.
        self.promoted.remove(&**mirror);
        Ok(())
    }

    /// Checks that an earlier step promotes the standby of a stream.
    pub fn promoted_standby(&self, stream: &At<String>) -> Result<()> {
        if self.declared_stream(stream)?.has_standby {
            return self.promoted(stream);
        }
        Err(stream.error(format!("`{stream}` has no standby")))
    }

    /// Checks that leaf nodes connect the clusters.
    pub fn leaf_nodes(&self) -> Result<()> {
        if self.setup.has_leaf_nodes() {
            return Ok(());
        }
        let message = "no leaf nodes connect two clusters: add `standby = true` to a stream";
        Err(self.step_error(message))
    }
}
