//! Finds out whether the target has room that no stream has reserved. The limits of the account can be read, and those of
//! the servers have to be probed.

use serde_json::{Value, json};

use super::account_limits::tier_of;
use super::placement::Placement;
use super::store_probe::{MAX_REPLICAS, all_have_room, have_room};
use super::target_account::TargetAccount;
use super::upload_form::reservation_of;
use crate::jetstream::{RequestError, RestoreTuning, StreamInfo};
use lifeboat_archive::model::config::Storage;

/// JetStream's error number for the restore of a stream whose name is in use.
const NAME_IN_USE: u32 = 10130;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Room {
    Enough,
    Short,
    Unknown(Doubt),
}

/// Why the room is unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Doubt {
    /// The user may not create the probe, the account has no stream left for it, or no server responds.
    NoProbe,
    /// The room is taken either by messages without a reservation, or by the reservations of other accounts. An upload
    /// can use only the former.
    OtherAccounts,
}

impl From<Result<bool, RequestError>> for Room {
    fn from(probe: Result<bool, RequestError>) -> Self {
        match probe {
            Ok(true) => Self::Enough,
            Ok(false) => Self::Short,
            Err(_) => Self::Unknown(Doubt::NoProbe),
        }
    }
}

/// The room that one stream needs.
#[derive(Debug, Clone, Copy)]
pub(super) struct Request<'a> {
    pub(super) replicas: u64,
    /// The bytes of each replica.
    pub(super) bytes: u64,
    /// The stream that is deleted first.
    pub(super) replaced: Option<&'a StreamInfo>,
}

pub(super) fn sum(sizes: impl Iterator<Item = u64>) -> u64 {
    sizes.fold(0, u64::saturating_add)
}

/// One type of storage, on the servers that a placement allows.
#[derive(Clone, Copy)]
pub(super) struct Store<'a> {
    pub(super) target: &'a TargetAccount,
    pub(super) placement: &'a Placement,
}

impl Store<'_> {
    pub(super) fn holds(&self, stream: &StreamInfo) -> bool {
        stream.settings().storage() == self.placement.storage()
    }

    pub(super) fn streams(&self) -> impl Iterator<Item = &StreamInfo> {
        let streams = self.target.streams.infos.iter();
        streams.filter(|stream| self.holds(stream))
    }

    /// Returns what each server of a stream gets back when the stream is deleted.
    pub(super) fn freed_by(&self, replaced: Option<&StreamInfo>) -> u64 {
        let replaced = replaced.filter(|stream| self.holds(stream));
        replaced.map_or(0, |stream| reservation_of(stream.settings()))
    }

    /// Returns what the account counts for `bytes` of a stream, against the limit for streams with `replicas`.
    pub(super) fn counted(&self, replicas: u64, stream_replicas: u64, bytes: u64) -> u64 {
        if self.target.totals.tiers.is_empty() {
            bytes.saturating_mul(stream_replicas)
        } else if stream_replicas == replicas {
            bytes
        } else {
            0
        }
    }

    /// Returns what the account can still reserve for streams with this number of replicas.
    pub(super) fn account_room(&self, replicas: u64, replaced: Option<&StreamInfo>) -> u64 {
        let limits = tier_of(&self.target.totals, replicas).limits;
        let limit = match self.placement.storage() {
            Storage::Memory => limits.max_memory,
            Storage::File => limits.max_storage,
        };
        let Ok(limit) = u64::try_from(limit) else {
            return u64::MAX;
        };
        let replaced = replaced.map(StreamInfo::name);
        let kept = self.streams().filter(|info| Some(info.name()) != replaced);
        let reservations = kept.map(|stream| {
            let stream_replicas = stream.settings().replicas();
            let reserved = reservation_of(stream.settings());
            self.counted(replicas, stream_replicas, reserved)
        });
        reservations.fold(limit, u64::saturating_sub)
    }

    /// Whether any stream of the account reserves room.
    pub(super) fn has_reservations(&self) -> bool {
        self.streams().any(|stream| self.freed_by(Some(stream)) > 0)
    }

    /// Returns the number of servers, if there are more than this stream needs.
    pub(super) async fn choice_of_servers(&self, replicas: u64) -> Option<usize> {
        if self.target.connection.is_standalone() {
            return None;
        }
        let servers = self.target.server_count(self.placement.cluster()).await;
        servers.filter(|servers| *servers as u64 > replicas)
    }

    /// Whether every server that a stream with this number of replicas can get has room.
    pub(super) async fn on_every_server(&self, replicas: u64, bytes: u64) -> Room {
        let (target, placement) = (self.target, self.placement);
        let mut confirmed = target.confirmed_room.lock().await;
        let confirmed = confirmed.entry(placement.clone()).or_default();
        if bytes <= *confirmed {
            return Room::Enough;
        }
        let mut room = Room::from(all_have_room(target, placement, bytes).await);
        // The account may have rejected that probe for its five replicas.
        if room == Room::Short && !target.connection.is_standalone() {
            let servers = self.choice_of_servers(replicas).await;
            let servers = servers.map_or(replicas, |servers| servers as u64);
            if servers < MAX_REPLICAS {
                room = have_room(target, placement, servers, bytes).await.into();
            }
        }
        if room == Room::Enough {
            *confirmed = bytes;
        }
        room
    }

    /// Whether the servers have room for one stream.
    pub(super) async fn on_servers(&self, request: Request<'_>) -> Room {
        let replaced = request.replaced.filter(|stream| self.holds(stream));
        let added = request.bytes.saturating_sub(self.freed_by(replaced));
        let room = match replaced {
            _ if added == 0 => Room::Enough,
            Some(replaced) if self.target.connection.is_standalone() => {
                self.beside(replaced, added).await
            }
            Some(replaced) => self.near(replaced, request.replicas, added).await,
            None => self.on_every_server(request.replicas, added).await,
        };
        if room == Room::Enough || self.choice_of_servers(request.replicas).await.is_none() {
            return room;
        }
        // Other servers get nothing back from the replaced stream.
        let probe = have_room(self.target, self.placement, request.replicas, request.bytes);
        match Room::from(probe.await) {
            Room::Short => room,
            elsewhere @ (Room::Enough | Room::Unknown(_)) => elsewhere,
        }
    }

    /// Whether a cluster has room for the successor of a stream. It counts messages without a reservation against a probe,
    /// but not against an upload.
    async fn near(&self, replaced: &StreamInfo, replicas: u64, bytes: u64) -> Room {
        let room = self.on_every_server(replicas, bytes).await;
        let unreserved = self.unreserved_messages_near(replaced);
        if room != Room::Short || unreserved == 0 {
            return room;
        }
        let least = bytes.saturating_sub(unreserved);
        match self.on_every_server(replicas, least).await {
            Room::Enough => Room::Unknown(Doubt::OtherAccounts),
            room @ (Room::Short | Room::Unknown(_)) => room,
        }
    }

    /// Returns by how much the account's messages on the leader of a stream exceed its reservations there.
    fn unreserved_messages_near(&self, stream: &StreamInfo) -> u64 {
        let Some(server) = stream.leader() else {
            return 0;
        };
        let (mut stored, mut reserved) = (0_u64, 0_u64);
        for neighbor in self.streams() {
            if neighbor.leader() == Some(server) || neighbor.followers().contains(&server) {
                stored = stored.saturating_add(neighbor.state.bytes);
                reserved = reserved.saturating_add(self.freed_by(Some(neighbor)));
            }
        }
        stored.saturating_sub(reserved)
    }

    /// Requests the restore of an existing stream with another `max_bytes`. A standalone server checks its storage
    /// before it rejects the name. Unlike a new stream, this probe also works if the account has no stream left.
    async fn beside(&self, existing: &StreamInfo, bytes: u64) -> Room {
        let connection = &self.target.connection;
        let mut config = existing.config.clone();
        config["max_bytes"] = Value::from(i64::try_from(bytes).unwrap_or(i64::MAX));
        let tuning = RestoreTuning::for_connection(connection);
        let state = json!({});
        let response = connection.restore(existing.name(), &config, &state, tuning);
        match response.await {
            Ok(mut transfer) => {
                // The stream was deleted meanwhile. Without data, the server ends the restore in any case.
                let _aborted = transfer.abort().await;
                Room::Unknown(Doubt::NoProbe)
            }
            Err(error) if error.err_code() == Some(NAME_IN_USE) => Room::Enough,
            Err(error) if error.lacks_storage() => Room::Short,
            Err(_) => Room::Unknown(Doubt::NoProbe),
        }
    }
}
