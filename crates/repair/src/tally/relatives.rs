//! Finds the mirrors and upstreams that a stream can be compared with.
//!
//! Each of them has its own limits, so it can keep what the stream had removed before its backups. Only their messages from between
//! the backups and the recovery count. Without a backup, all messages of a mirror count. Queues are left out, because nothing shows
//! which copied jobs they have finished.

use std::ops::RangeInclusive;

use serde_json::{Map, Value};

use super::result::SourceKind;
use lifeboat_archive::internal::offline::MessageFilter;
use lifeboat_client::internal::StreamInfo;
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::effects::StreamModel;
use lifeboat_model::internal::parse_time_ns;

/// A running mirror or upstream.
pub(super) struct Relative<'a> {
    pub(super) kind: SourceKind,
    pub(super) info: &'a StreamInfo,
    /// Those of its messages that the stream should have.
    pub(super) filter: MessageFilter,
}

pub(super) struct Family<'a> {
    pub(super) stream: &'a StreamInfo,
    /// All streams of its account.
    pub(super) account: &'a [StreamInfo],
    /// The times after the backups and before the recovery.
    pub(super) window_ns: RangeInclusive<i64>,
}

impl<'a> Family<'a> {
    pub(super) fn mirrors(&self) -> impl Iterator<Item = Relative<'a>> {
        let is_mirror = |info: &&StreamInfo| {
            info.config.as_object().and_then(mirrored_stream) == Some(self.stream.name())
        };
        self.account.iter().filter(is_mirror).map(|info| Relative {
            kind: SourceKind::Mirror(info.name().to_owned()),
            info,
            filter: self.within_window(),
        })
    }

    /// Returns the streams that have it as a source. Their copies have other times and sequences, so they are not compared.
    pub(super) fn sourcing_streams(&self) -> impl Iterator<Item = &'a str> {
        let is_own =
            |link: &Value| link["name"] == self.stream.name() && link["external"].is_null();
        let sources_it = move |info: &&StreamInfo| {
            info.settings().has_sources() && info.settings().links().any(is_own)
        };
        self.account.iter().filter(sources_it).map(StreamInfo::name)
    }

    /// Returns each upstream, or why it can't be compared.
    pub(super) fn upstreams(&self) -> impl Iterator<Item = Result<Relative<'a>, String>> {
        self.stream.settings().links().map(|link| {
            let name = link["name"].as_str().unwrap_or_default();
            self.upstream(link, name)
                .map_err(|reason| format!("its upstream {name}, because {reason}"))
        })
    }

    fn upstream(&self, link: &Value, name: &str) -> Result<Relative<'a>, &'static str> {
        if !link["external"].is_null() {
            return Err("that is in another account or domain");
        } else if !link["subject_transforms"].is_null()
            || !self.stream.config["subject_transform"].is_null()
        {
            return Err("the subjects are changed");
        } else if self.stream.settings().has_sources() && self.can_evict() {
            return Err("the order of the copies decides what its limits remove");
        }
        let info = self.account.iter().find(|info| info.name() == name);
        let info = info.ok_or("that does not exist")?;

        let mut filter = self.within_window();
        let subject = link["filter_subject"].as_str();
        filter.subjects = subject.into_iter().flat_map(str::parse).collect();
        filter.sequences = link["opt_start_seq"].as_u64().unwrap_or(0)..=u64::MAX;
        if let Some(start_ns) = link["opt_start_time"].as_str().and_then(parse_time_ns) {
            filter.times_ns = start_ns.max(*self.window_ns.start())..=*self.window_ns.end();
        }
        Ok(Relative {
            kind: SourceKind::Upstream(name.to_owned()),
            info,
            filter,
        })
    }

    fn can_evict(&self) -> bool {
        let model = self.stream.config.as_object().map(StreamModel::of);
        !matches!(model, Some(Ok(model)) if !model.has_capacity() && !model.replaces_messages())
    }

    fn within_window(&self) -> MessageFilter {
        MessageFilter {
            times_ns: self.window_ns.clone(),
            ..MessageFilter::default()
        }
    }
}

/// Returns the upstream of a mirror, if that is in the same account and the subjects are unchanged.
fn mirrored_stream(config: &Map<String, Value>) -> Option<&str> {
    let mirror = StreamConfig::of(config).mirror()?;
    let is_plain = mirror["external"].is_null() && mirror["subject_transforms"].is_null();
    mirror["name"].as_str().filter(|_| is_plain)
}
