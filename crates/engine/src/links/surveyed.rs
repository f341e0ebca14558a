//! Describes the links of a system from two surveys. The audit of all accounts and the triage share it.

use super::flow::{Contact, find_stall, is_waiting};
use super::judge::{Flow, Link, Position, Upstream};
use crate::copies::{StreamKey, UpstreamName};
use crate::survey::{Imports, Observation, SeenStream, Survey};
use lifeboat_client::internal::{ConsumerInfo, StreamInfo, StreamState};

#[derive(Clone, Copy)]
pub struct SurveyedLinks<'a> {
    first: &'a Survey,
    last: &'a Survey,
    imports: &'a Imports,
}

impl<'a> SurveyedLinks<'a> {
    pub fn of(observation: &'a Observation) -> Self {
        Self {
            first: &observation.first,
            last: &observation.last,
            imports: &observation.imports,
        }
    }

    /// Returns the names of the streams that a stream mirrors or sources.
    pub fn names(self, copy: &StreamKey) -> impl Iterator<Item = UpstreamName<'a>> + use<'a> {
        let config = self.last.streams.get(copy).and_then(SeenStream::config);
        config.into_iter().flat_map(UpstreamName::all_of)
    }

    /// Returns those that are in the system, each after its name in the copy.
    pub fn upstreams(
        self,
        copy: &'a StreamKey,
    ) -> impl Iterator<Item = (UpstreamName<'a>, StreamKey)> {
        let names = self.names(copy);
        names.filter_map(move |name| Some((name, self.imports.resolve(&copy.account, name)?)))
    }

    /// Returns the stream of the system that a stream mirrors.
    pub fn mirrored(self, copy: &StreamKey) -> Option<StreamKey> {
        let link = self.last.streams.get(copy)?.info.settings().mirror()?;
        self.imports.resolve(&copy.account, UpstreamName::of(link)?)
    }

    /// Returns the state of an upstream, if it is in the system and a server has it.
    pub fn upstream(self, copy: &StreamKey, name: UpstreamName<'_>) -> Option<&'a StreamInfo> {
        let key = self.imports.resolve(&copy.account, name)?;
        Some(&self.last.streams.get(&key)?.info)
    }

    /// Describes a link. Surveys do not show the position of a source.
    pub fn link(self, copy: &StreamKey, name: UpstreamName<'_>) -> Link<'static> {
        let seen = self.last.streams.get(copy).map(|seen| &seen.info);
        let position = match seen.filter(|info| info.mirror.is_some()) {
            Some(mirror) => Position::At(mirror.state.reached_sequence()),
            None => Position::Unknown,
        };
        let upstream = match self.upstream(copy, name) {
            Some(info) if info.is_from_leader() => Upstream::EndsAt(info.state.last_seq),
            Some(_) | None => Upstream::Unread,
        };
        Link {
            flow: self.flow(copy, name),
            ..Link::new(position, upstream)
        }
    }

    /// Whether messages have waited for a copy at both surveys, so that a later survey has to show whether that lasts.
    pub fn has_stopped(self, copy: &StreamKey) -> bool {
        self.names(copy)
            .any(|name| self.flow(copy, name) != Flow::Free)
    }

    fn flow(self, copy: &StreamKey, name: UpstreamName<'_>) -> Flow {
        let looks = self
            .first
            .streams
            .get(copy)
            .zip(self.last.streams.get(copy));
        let stall = looks.and_then(|(earlier, now)| {
            find_stall(
                [&earlier.info, &now.info],
                name,
                &self.candidates(copy, name),
            )
        });
        stall.map_or(Flow::Free, Flow::Stopped)
    }

    /// Returns the first states of the streams that can be an upstream. The imports are read only after the last survey, so
    /// until then that is a stream of this name in any other account.
    fn candidates(self, copy: &StreamKey, name: UpstreamName<'_>) -> Vec<StreamState> {
        let keys = match self.imports.resolve(&copy.account, name) {
            Some(key) => vec![key],
            None => {
                let others = self.first.accounts.keys().filter(|id| **id != copy.account);
                others.map(|id| StreamKey::new(id, name.name)).collect()
            }
        };
        let streams = keys.iter().filter_map(|key| self.first.streams.get(key));
        streams.map(|seen| seen.info.state).collect()
    }

    /// Returns a consumer of a queue that has waited at both surveys for the copy that it serves.
    pub fn waiting_consumer(self, queue: &StreamKey) -> Option<&'a ConsumerInfo> {
        let earlier = &self.first.streams.get(queue)?.consumers;
        let mut consumers = self.last.streams.get(queue)?.consumers.values().flatten();
        consumers.find(|now| {
            let before = earlier.get(&now.name).and_then(Option::as_ref);
            before.is_some_and(|before| is_waiting([before, now]))
        })
    }

    /// Names an upstream that a copy does not hear from, unless it was deleted: the copy is then an archive.
    pub fn find_silent(self, copy: &StreamKey) -> Option<String> {
        let info = Some(&self.last.streams.get(copy)?.info).filter(|info| info.is_from_leader())?;
        let silent = info
            .upstreams()
            .filter(|link| Contact::of(link) != Contact::Recent);
        let mut names = silent.map(UpstreamName::of_report);
        let name = names.find(|name| {
            let upstream = self.imports.resolve(&copy.account, *name);
            upstream.is_none_or(|key| self.last.streams.contains_key(&key))
        });
        name.map(UpstreamName::label)
    }
}
