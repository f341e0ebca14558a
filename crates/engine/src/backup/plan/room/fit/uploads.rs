//! Chooses for each stream a form that the target has room for, and an order in which all of them fit.
//!
//! Most targets have room to spare, and every stream is sent as it is. Otherwise the new streams get their `max_bytes`
//! only when all of them are there, so that each upload can use the room that the others will reserve.
//!
//! If the meta leader has a choice of servers, the plan refuses only what no distribution can fit, and does not add up
//! streams with different placements. Up to 2.14, even the smallest upload needs about 1 KiB for the stream and for
//! each consumer on top of the messages. So a full stream does not fit if existing streams reserve all other room.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use lifeboat_model::internal::group_by_upstreams;
use semver::Version;

use super::capacity::{Capacity, NEGLIGIBLE_BYTES, Probed};
use super::demand::{Demand, sum};
use super::placement_order::{Load, placement_order};
use super::servers::{Doubt, Room, Store};
use crate::backup::plan::plan_archive::MESSAGE_ARCHIVES_SINCE;
use crate::backup::plan::upload_form::{
    MessageArchive, SizeLimit, StreamSize, UploadForm, UploadOrder,
};

/// The first version that counts an archive against the storage limits.
const COUNTS_ARCHIVES_SINCE: Version = Version::new(2, 10, 27);

/// A stream that is sent.
pub(crate) struct Upload {
    pub(crate) stream: String,
    /// The streams of its account that it copies. They are sent before it.
    pub(crate) upstreams: Vec<String>,
    pub(crate) demand: Demand,
    pub(crate) size: StreamSize,
}

/// How uploads with one placement share room that is short.
#[derive(Debug)]
pub(crate) struct Arrangement {
    /// The place of each upload.
    pub(crate) orders: Vec<UploadOrder>,
    /// The indexes of the uploads, as they are sent.
    sequence: Vec<usize>,
    /// Whether new streams get their `max_bytes` only when all are there.
    is_shared: bool,
    /// Whether the cluster chooses among its servers.
    has_choice: bool,
}

/// Whether a stream fits, and in which form.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fit {
    Confirmed(UploadForm),
    /// The account has room for this form, and the servers did not say whether they have.
    Unconfirmed(UploadForm, Doubt),
    /// The room that the smallest form needs.
    Short(u64),
}

/// What was decided for one upload.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Choice {
    /// The index of the upload.
    pub(crate) upload: usize,
    pub(crate) fit: Fit,
    /// Whether it can end on servers that have no room for its `max_bytes`.
    pub(crate) may_lose_limit: bool,
    /// Whether it is a large replacement for which the room is unknown. New streams get their note from the limits.
    pub(crate) is_doubtful: bool,
}

/// Bytes on each server, by the number of replicas of their streams.
type Loads = BTreeMap<u64, u64>;

fn add_load(loads: &mut Loads, upload: &Upload, bytes: u64) {
    let total = loads.entry(upload.replicas()).or_default();
    *total = total.saturating_add(bytes);
}

impl Arrangement {
    /// Whether it is unknown if each stream gets room for its `max_bytes`.
    pub(crate) fn is_uncertain(&self) -> bool {
        self.is_shared && self.has_choice
    }
}

/// Orders uploads that have one placement. Returns nothing if all fit as they are, in any order.
pub(crate) fn arrange(capacity: &Capacity, uploads: &[Upload]) -> Probed<Option<Arrangement>> {
    let Some(first) = uploads.first() else {
        return Ok(None);
    };
    let store = Store::of(capacity, &first.demand);
    if has_room_to_spare(store, uploads)? {
        return Ok(None);
    }

    let (is_shared, choice) = match uploads.len() {
        1 => (false, None),
        _ => (
            uploads.iter().any(Upload::adds_reservation),
            store.choice_of_servers(fewest_replicas(uploads))?,
        ),
    };
    let orders = match is_shared {
        true => choose_orders(uploads, choice),
        false => vec![UploadOrder::Any; uploads.len()],
    };

    let mut indexes = Vec::from_iter(0..uploads.len());
    indexes.sort_by_key(|index| orders[*index]);
    let keyed = indexes.into_iter().map(|index| {
        let upload = &uploads[index];
        (upload.stream.clone(), upload.upstreams.clone(), index)
    });
    Ok(Some(Arrangement {
        sequence: group_by_upstreams(keyed.collect()).concat(),
        orders,
        is_shared,
        has_choice: choice.is_some(),
    }))
}

/// Chooses the form of each upload, in the order in which they are sent.
pub(crate) fn fit_uploads(
    capacity: &Capacity,
    uploads: &[Upload],
    arrangement: &Arrangement,
) -> Probed<Vec<Choice>> {
    let (mut choices, mut reserved) = (Vec::new(), Loads::new());
    for &index in &arrangement.sequence {
        let upload = &uploads[index];
        let store = Store::of(capacity, &upload.demand);
        let limit = match upload.demand.replaced {
            None if arrangement.is_shared => SizeLimit::Lifted,
            Some(_) | None => SizeLimit::Planned,
        };

        let fit = upload.fit(store, limit, &reserved)?;
        let is_large_replacement =
            upload.demand.replaced.is_some() && upload.size.stored >= NEGLIGIBLE_BYTES;
        choices.push(Choice {
            upload: index,
            fit,
            may_lose_limit: limit == SizeLimit::Planned && upload.may_lose_limit(store, fit)?,
            is_doubtful: is_large_replacement && matches!(fit, Fit::Unconfirmed(..)),
        });

        // With a choice of servers, it is unknown which of them the reservation concerns.
        if !arrangement.has_choice {
            add_load(&mut reserved, upload, upload.kept_reservation(fit));
        }
    }
    Ok(choices)
}

/// Decides whether an existing stream can be put back after its deletion.
pub(crate) fn fit_way_back(capacity: &Capacity, upload: &Upload) -> Probed<Fit> {
    let store = Store::of(capacity, &upload.demand);
    let has_reservations = capacity
        .account
        .reserved_per_replica(store.placement.storage())
        > 0;

    Ok(
        match upload.fit_smaller(store, SizeLimit::Planned, &Loads::new())? {
            // Without reservations, the deletion frees the room that the stream needs, unless other accounts have reserved it.
            Fit::Unconfirmed(form, _) if !has_reservations => Fit::Confirmed(form),
            fit @ (Fit::Confirmed(_) | Fit::Unconfirmed(..) | Fit::Short(_)) => fit,
        },
    )
}

fn fewest_replicas(uploads: &[Upload]) -> u64 {
    uploads.iter().map(Upload::replicas).min().unwrap_or(1)
}

/// Whether the account can reserve these loads, and `bytes` for a stream with this number of replicas.
fn account_has_room(
    store: Store<'_>,
    loads: &Loads,
    replicas: u64,
    bytes: u64,
    replaced: Option<&Demand>,
) -> bool {
    let tier = store.capacity.account.tier(replicas);
    let all = loads.iter().chain([(&replicas, &bytes)]);
    let counted = sum(all.map(|(replicas, bytes)| tier.counted(*replicas, *bytes)));
    counted
        <= tier.unreserved(
            store.placement.storage(),
            replaced.and_then(Demand::predecessor),
        )
}

/// Whether all streams fit as they are, in any order. A single stream is left to [`Upload::fit`], which is exact.
fn has_room_to_spare(store: Store<'_>, uploads: &[Upload]) -> Probed<bool> {
    let largest_archive = uploads.iter().map(Upload::usual_archive).max().unwrap_or(0);
    let mut loads = Loads::new();
    for upload in uploads {
        add_load(&mut loads, upload, upload.added_load());
    }
    let fits_account =
        |replicas: &u64| account_has_room(store, &loads, *replicas, largest_archive, None);
    if !loads.keys().all(fits_account) {
        return Ok(false);
    }

    let total = sum(loads.values().copied()).saturating_add(largest_archive);
    let replaces = uploads
        .iter()
        .any(|upload| upload.demand.replaced.is_some());
    if total < NEGLIGIBLE_BYTES && !replaces && !store.capacity.is_standalone {
        return Ok(true);
    }
    if uploads.len() == 1 {
        return Ok(false);
    }

    let replicas = fewest_replicas(uploads);
    match store.on_every_server(replicas, total)? {
        Room::Enough => return Ok(true),
        // A new stream that the servers reject is sent again in a smaller form.
        Room::Unknown(_) => return Ok(!replaces),
        Room::Short => {}
    }
    let Some(servers) = store.choice_of_servers(replicas)? else {
        return Ok(false);
    };

    // Each stream goes to the emptiest server, which has at most the average.
    let all_replicas = loads
        .iter()
        .map(|(replicas, bytes)| bytes.saturating_mul(*replicas));
    let largest_load = uploads.iter().map(Upload::added_load).max().unwrap_or(0);
    let fullest = sum([
        sum(all_replicas) / servers as u64,
        largest_load,
        largest_archive,
    ]);
    Ok(store.on_every_server(replicas, fullest)? == Room::Enough)
}

/// Returns the place of each upload. `choice` is the number of servers, if the cluster chooses among them.
fn choose_orders(uploads: &[Upload], choice: Option<usize>) -> Vec<UploadOrder> {
    let mut orders = vec![UploadOrder::Any; uploads.len()];
    if let Some(servers) = choice {
        let loads = uploads.iter().map(|upload| Load {
            replicas: usize::try_from(upload.replicas()).unwrap_or(servers),
            bytes: upload.load(),
        });
        let indexes = placement_order(&Vec::from_iter(loads), servers);
        for (rank, index) in indexes.into_iter().enumerate() {
            orders[index] = UploadOrder::ByPlacement(rank);
        }
    } else if uploads.iter().any(|upload| upload.size.requires_max_bytes) {
        let mut indexes = Vec::from_iter(0..uploads.len());
        indexes.sort_by_key(|index| Reverse(uploads[*index].size.stored));
        for (rank, index) in indexes.into_iter().enumerate() {
            orders[index] = UploadOrder::BySize(rank);
        }
    }
    orders
}

impl Upload {
    fn replicas(&self) -> u64 {
        self.demand.footprint.replicas
    }

    fn adds_reservation(&self) -> bool {
        self.demand.replaced.is_none() && self.size.reserved > 0
    }

    /// Returns what the usual form needs beside the reservation, until it is loaded.
    fn usual_archive(&self) -> u64 {
        let room = self.size.room(UploadForm::default());
        room.saturating_sub(self.size.reserved)
    }

    /// Returns what the stream takes of each of its servers for good. Clusters count the larger of its two sizes.
    fn load(&self) -> u64 {
        self.size.reserved.max(self.size.stored)
    }

    fn added_load(&self) -> u64 {
        self.load().saturating_sub(self.demand.freed_reservation())
    }

    /// Returns what the stream adds to the reservations while the later ones are sent.
    fn kept_reservation(&self, fit: Fit) -> u64 {
        let reservation = match fit {
            Fit::Confirmed(form) | Fit::Unconfirmed(form, _) if self.demand.replaced.is_none() => {
                self.size.reservation(form)
            }
            // A replacement gets its limit at once.
            Fit::Confirmed(_) | Fit::Unconfirmed(..) | Fit::Short(_) => self.size.reserved,
        };
        reservation.saturating_sub(self.demand.freed_reservation())
    }

    /// Whether the stream may need a smaller form, and can then end on servers that have no room for its `max_bytes`.
    fn may_lose_limit(&self, store: Store<'_>, fit: Fit) -> Probed<bool> {
        let may_be_smaller = match fit {
            Fit::Confirmed(form) => form != UploadForm::default(),
            Fit::Unconfirmed(..) => true,
            Fit::Short(_) => false,
        };
        Ok(may_be_smaller
            && self.size.reserved > 0
            && store.choice_of_servers(self.replicas())?.is_some())
    }

    fn room_for(&self, store: Store<'_>, bytes: u64, reserved: &Loads) -> Probed<Room> {
        if !account_has_room(store, reserved, self.replicas(), bytes, Some(&self.demand)) {
            return Ok(Room::Short);
        }
        store.room_for(
            &self.demand,
            bytes.saturating_add(sum(reserved.values().copied())),
        )
    }

    /// Returns the best form that fits. With [`SizeLimit::Lifted`], other streams need the room of its reservation.
    fn fit(&self, store: Store<'_>, limit: SizeLimit, reserved: &Loads) -> Probed<Fit> {
        let usual = UploadForm::default();
        if limit == SizeLimit::Planned {
            match self.room_for(store, self.size.room(usual), reserved)? {
                Room::Enough => return Ok(Fit::Confirmed(usual)),
                Room::Unknown(doubt) => return Ok(Fit::Unconfirmed(usual, doubt)),
                Room::Short => {}
            }
        }
        self.fit_smaller(store, limit, reserved)
    }

    fn fit_smaller(&self, store: Store<'_>, limit: SizeLimit, reserved: &Loads) -> Probed<Fit> {
        let version = store.capacity.servers(store.placement.cluster())?.oldest;
        let ignores_archives = version
            .as_ref()
            .is_some_and(|version| *version < COUNTS_ARCHIVES_SINCE);
        if ignores_archives && self.room_for(store, 1, reserved)? != Room::Short {
            return Ok(Fit::Confirmed(UploadForm::default()));
        }

        let has_choice = store.choice_of_servers(self.replicas())?.is_some();
        let messages = if version < Some(MESSAGE_ARCHIVES_SINCE) {
            MessageArchive::Unsupported
        } else if self.size.requires_max_bytes || (has_choice && limit == SizeLimit::Planned) {
            MessageArchive::Preferred
        } else {
            MessageArchive::LastResort
        };

        let (mut least, mut doubtful) = (u64::MAX, None);
        for form in self.size.smaller_forms(limit, messages) {
            let bytes = self.size.room(form);
            if bytes >= least {
                continue;
            }
            match self.room_for(store, bytes, reserved)? {
                Room::Enough => return Ok(Fit::Confirmed(form)),
                Room::Unknown(doubt) => doubtful = Some(Fit::Unconfirmed(form, doubt)),
                Room::Short => {}
            }
            least = bytes;
        }
        Ok(doubtful.unwrap_or(Fit::Short(least)))
    }
}
