//! Decides whether the servers have room for an upload that no stream has reserved.

use super::capacity::{Answer, Capacity, MAX_REPLICAS, Probe, Probed};
use super::demand::{Demand, Occupant, sum};
use crate::backup::plan::placement::Placement;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Room {
    Enough,
    Short,
    Unknown(Doubt),
}

/// Why the room is unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Doubt {
    /// The user may not create the probe, the account has no stream left for it, or no server responds.
    NoProbe,
    /// The room is taken either by messages without a reservation, or by the reservations of other accounts. An upload
    /// can use only the former.
    OtherAccounts,
}

impl From<&Answer> for Room {
    fn from(answer: &Answer) -> Self {
        match answer {
            Answer::Room => Self::Enough,
            Answer::NoRoom => Self::Short,
            Answer::Unknown(_) | Answer::Servers(_) => Self::Unknown(Doubt::NoProbe),
        }
    }
}

/// One type of storage, on the servers that a placement allows.
#[derive(Clone, Copy)]
pub(super) struct Store<'a> {
    pub(super) capacity: &'a Capacity,
    pub(super) placement: &'a Placement,
}

impl<'a> Store<'a> {
    pub(super) fn of(capacity: &'a Capacity, demand: &'a Demand) -> Self {
        Self {
            capacity,
            placement: &demand.placement,
        }
    }

    pub(super) fn occupants(self) -> impl Iterator<Item = &'a Occupant> {
        let occupants = self.capacity.occupants.iter();
        occupants.filter(move |stream| stream.footprint.storage == self.placement.storage())
    }

    /// Returns the number of servers, if there are more than a stream with these replicas needs.
    pub(super) fn choice_of_servers(self, replicas: u64) -> Probed<Option<usize>> {
        if self.capacity.is_standalone {
            return Ok(None);
        }
        let servers = self.capacity.servers(self.placement.cluster())?;
        Ok(servers.count.filter(|servers| *servers as u64 > replicas))
    }

    /// Whether every server that a stream with this number of replicas can get has room.
    pub(super) fn on_every_server(self, replicas: u64, bytes: u64) -> Probed<Room> {
        let room = Room::from(self.capacity.everywhere(self.placement, bytes)?);
        if room != Room::Short || self.capacity.is_standalone {
            return Ok(room);
        }

        // The account may have rejected that probe for its five replicas.
        let servers = self.choice_of_servers(replicas)?;
        match servers.map_or(replicas, |servers| servers as u64) {
            MAX_REPLICAS.. => Ok(Room::Short),
            servers => Ok(self
                .capacity
                .on_servers(self.placement, servers, bytes)?
                .into()),
        }
    }

    /// Whether the servers have these bytes for each replica of a stream.
    pub(super) fn room_for(self, demand: &Demand, bytes: u64) -> Probed<Room> {
        let replicas = demand.footprint.replicas;
        let added = bytes.saturating_sub(demand.freed_reservation());
        let room = match demand.predecessor() {
            _ if added == 0 => Room::Enough,
            Some(replaced) if self.capacity.is_standalone => {
                let stream = replaced.name.clone();
                self.capacity
                    .answer(Probe::Beside {
                        stream,
                        bytes: added,
                    })?
                    .into()
            }
            Some(replaced) => self.near(replaced, replicas, added)?,
            None => self.on_every_server(replicas, added)?,
        };
        if room == Room::Enough || self.choice_of_servers(replicas)?.is_none() {
            return Ok(room);
        }

        // Other servers get nothing back from the replaced stream.
        Ok(
            match Room::from(self.capacity.on_servers(self.placement, replicas, bytes)?) {
                Room::Short => room,
                elsewhere @ (Room::Enough | Room::Unknown(_)) => elsewhere,
            },
        )
    }

    /// Whether a cluster has room for the successor of a stream. It counts messages without a reservation against a probe,
    /// but not against an upload.
    fn near(self, replaced: &Occupant, replicas: u64, bytes: u64) -> Probed<Room> {
        let room = self.on_every_server(replicas, bytes)?;
        if room != Room::Short {
            return Ok(room);
        }

        let least = bytes.saturating_sub(self.unreserved_messages_near(replaced));
        Ok(match self.on_every_server(replicas, least)? {
            Room::Enough => Room::Unknown(Doubt::OtherAccounts),
            room @ (Room::Short | Room::Unknown(_)) => room,
        })
    }

    /// Returns by how much the account's messages on the leader of a stream exceed its reservations there.
    fn unreserved_messages_near(self, stream: &Occupant) -> u64 {
        let Some(server) = &stream.leader else {
            return 0;
        };
        let is_there =
            |other: &&Occupant| other.leader == stream.leader || other.followers.contains(server);
        let neighbors = || {
            self.occupants()
                .filter(is_there)
                .map(|neighbor| neighbor.footprint)
        };

        let stored = sum(neighbors().map(|neighbor| neighbor.stored));
        stored.saturating_sub(sum(neighbors().map(|neighbor| neighbor.reserved)))
    }
}
