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

use bytesize::ByteSize;
use lifeboat_archive::model::group_upstreams_first;
use semver::Version;

use super::free_room::{Doubt, Request, Room, Store, sum};
use super::placement::Placement;
use super::placement_order::{Load, placement_order};
use super::plan_archive::MESSAGE_ARCHIVES_SINCE;
use super::restore_plan::RestorePlan;
use super::room_text::{
    UNCERTAIN_LIMIT, describe_doubt, describe_shortage, describe_uncertain_placement,
};
use super::store_probe::NEGLIGIBLE_BYTES;
use super::stream_backup::StreamBackup;
use super::target_account::TargetAccount;
use super::upload_form::{MessageArchive, SizeLimit, StreamSize, UploadForm, UploadOrder};
use crate::backup::options::IfExists;
use crate::jetstream::StreamInfo;

/// The first version that counts an archive against the storage limits.
const COUNTS_ARCHIVES_SINCE: Version = Version::new(2, 10, 27);

/// A stream that is sent.
struct Upload<'a> {
    plan: &'a mut RestorePlan,
    size: StreamSize,
    replaced: Option<&'a StreamInfo>,
}

/// What the earlier uploads of a restore have reserved on each server, by their number of replicas.
type Reserved = BTreeMap<u64, u64>;

/// Whether a stream fits, and in which form.
enum Fit {
    Confirmed(UploadForm),
    /// The account has room for this form, and the servers did not say whether they have.
    Unconfirmed(UploadForm, Doubt),
    /// The room that the smallest form needs.
    Short(u64),
}

/// Sets how each stream is sent. Returns notes about the streams together.
pub(super) async fn plan_uploads(
    target: &TargetAccount,
    streams: Vec<(&StreamBackup, &mut RestorePlan)>,
    if_exists: IfExists,
) -> Vec<String> {
    let mut groups = BTreeMap::<Placement, Vec<Upload<'_>>>::new();
    for (backup, plan) in streams {
        let replaced = target.stream(&plan.stream);
        if replaced.is_some() && if_exists != IfExists::Replace {
            continue;
        }
        let size = StreamSize::of_backup(&plan.config, backup, plan.upload.requires_max_bytes);
        let placement = Placement::servers_of(&plan.config, target.connection.is_standalone());
        let upload = Upload {
            plan,
            size,
            replaced,
        };
        groups.entry(placement).or_default().push(upload);
    }
    let mut notes = Vec::new();
    for (placement, uploads) in groups {
        let store = Store {
            target,
            placement: &placement,
        };
        notes.extend(plan_group(store, uploads).await);
    }
    notes
}

/// Describes the room that is missing to put an existing stream back after its deletion. `plan` is that of its restore.
pub(super) async fn find_shortage_of_way_back(
    target: &TargetAccount,
    plan: &mut RestorePlan,
) -> Option<String> {
    let placement = Placement::servers_of(&plan.config, target.connection.is_standalone());
    let store = Store {
        target,
        placement: &placement,
    };
    let requires_max_bytes = plan.upload.requires_max_bytes;
    let upload = Upload {
        size: StreamSize::of_stream(
            &plan.config,
            &plan.consumers,
            plan.bytes,
            requires_max_bytes,
        ),
        replaced: target.stream(&plan.stream),
        plan,
    };
    let reserved = Reserved::new();
    match upload
        .fit_smaller(store, SizeLimit::Planned, &reserved)
        .await
    {
        // Without reservations, the deletion frees the room that the stream needs, unless other accounts have reserved it.
        Fit::Unconfirmed(_, doubt) if store.has_reservations() => Some(describe_doubt(doubt)),
        Fit::Confirmed(_) | Fit::Unconfirmed(..) => None,
        Fit::Short(bytes) => Some(describe_shortage(upload.plan, bytes)),
    }
}

/// Plans the uploads that share their servers and their type of storage.
async fn plan_group(store: Store<'_>, mut uploads: Vec<Upload<'_>>) -> Option<String> {
    if has_room_to_spare(store, &uploads).await {
        return None;
    }
    let is_shared = uploads.len() > 1 && uploads.iter().any(Upload::adds_reservation);
    let choice = match uploads.len() {
        1 => None,
        _ => store.choice_of_servers(fewest_replicas(&uploads)).await,
    };
    if is_shared {
        set_order(&mut uploads, choice);
    }
    uploads.sort_by_key(|upload| upload.plan.upload.order);
    let in_order = group_upstreams_first(uploads, |upload: &Upload<'_>| {
        (upload.plan.stream.as_str(), &upload.plan.config)
    });
    let mut reserved = Reserved::new();
    for mut upload in in_order.into_iter().flatten() {
        let limit = match upload.replaced {
            None if is_shared => SizeLimit::Lifted,
            Some(_) | None => SizeLimit::Planned,
        };
        let fit = upload.fit(store, limit, &reserved).await;
        upload.record(&fit);
        if limit == SizeLimit::Planned && upload.may_lose_limit(store, &fit).await {
            upload.plan.notes.push(String::from(UNCERTAIN_LIMIT));
        }
        // With a choice of servers, it is unknown which of them the reservation concerns.
        if choice.is_none() {
            let total = reserved.entry(upload.plan.replicas()).or_default();
            *total = total.saturating_add(upload.kept_reservation(store));
        }
    }
    (is_shared && choice.is_some()).then(|| describe_uncertain_placement(store.placement))
}

fn fewest_replicas(uploads: &[Upload<'_>]) -> u64 {
    let replicas = uploads.iter().map(|upload| upload.plan.replicas());
    replicas.min().unwrap_or(1)
}

/// Whether all streams fit as they are, in any order. A single stream is left to [`Upload::fit`], which is exact.
async fn has_room_to_spare(store: Store<'_>, uploads: &[Upload<'_>]) -> bool {
    let archives = uploads.iter().map(Upload::usual_archive);
    let largest_archive = archives.max().unwrap_or(0);
    let mut loads = Reserved::new();
    for upload in uploads {
        let load = loads.entry(upload.plan.replicas()).or_default();
        *load = load.saturating_add(upload.added_load(store));
    }
    let account_has_room = loads.keys().all(|&tier| {
        let all = loads.iter().chain([(&tier, &largest_archive)]);
        let counted = all.map(|(replicas, bytes)| store.counted(tier, *replicas, *bytes));
        sum(counted) <= store.account_room(tier, None)
    });
    if !account_has_room {
        return false;
    }
    let total = sum(loads.values().copied()).saturating_add(largest_archive);
    let replaces = uploads.iter().any(|upload| upload.replaced.is_some());
    if total < NEGLIGIBLE_BYTES && !replaces && !store.target.connection.is_standalone() {
        return true;
    }
    if uploads.len() == 1 {
        return false;
    }
    let replicas = fewest_replicas(uploads);
    match store.on_every_server(replicas, total).await {
        Room::Enough => return true,
        // A new stream that the servers reject is sent again in a smaller form.
        Room::Unknown(_) => return !replaces,
        Room::Short => {}
    }
    let Some(servers) = store.choice_of_servers(replicas).await else {
        return false;
    };
    // The emptiest server has at most the average.
    let all_replicas = loads.iter();
    let all_replicas = all_replicas.map(|(replicas, bytes)| bytes.saturating_mul(*replicas));
    let largest_load = uploads.iter().map(|upload| upload.added_load(store)).max();
    let fullest = [
        sum(all_replicas) / servers as u64,
        largest_load.unwrap_or(0),
        largest_archive,
    ];
    let fullest = sum(fullest.into_iter());
    store.on_every_server(replicas, fullest).await == Room::Enough
}

/// Orders the uploads if that matters. `choice` is the number of servers, if the cluster chooses among them.
fn set_order(uploads: &mut [Upload<'_>], choice: Option<usize>) {
    if let Some(servers) = choice {
        let loads = uploads.iter().map(|upload| Load {
            replicas: usize::try_from(upload.plan.replicas()).unwrap_or(servers),
            bytes: upload.size.reserved.max(upload.size.stored),
        });
        let order = placement_order(&Vec::from_iter(loads), servers);
        for (rank, index) in order.into_iter().enumerate() {
            uploads[index].plan.upload.order = UploadOrder::ByPlacement(rank);
        }
    } else if uploads.iter().any(Upload::requires_max_bytes) {
        uploads.sort_by_key(|upload| Reverse(upload.size.stored));
        for (rank, upload) in uploads.iter_mut().enumerate() {
            upload.plan.upload.order = UploadOrder::BySize(rank);
        }
    }
}

impl Upload<'_> {
    fn requires_max_bytes(&self) -> bool {
        self.plan.upload.requires_max_bytes
    }

    fn adds_reservation(&self) -> bool {
        self.replaced.is_none() && self.size.reserved > 0
    }

    /// Whether the stream may need a smaller form, and can then end on servers that have no room for its `max_bytes`.
    async fn may_lose_limit(&self, store: Store<'_>, fit: &Fit) -> bool {
        let may_be_smaller = match fit {
            Fit::Confirmed(form) => *form != UploadForm::default(),
            Fit::Unconfirmed(..) => true,
            Fit::Short(_) => false,
        };
        let replicas = self.plan.replicas();
        may_be_smaller
            && self.size.reserved > 0
            && store.choice_of_servers(replicas).await.is_some()
    }

    /// Returns what the usual form needs beside the reservation, until it is loaded.
    fn usual_archive(&self) -> u64 {
        let room = self.size.room(UploadForm::default());
        room.saturating_sub(self.size.reserved)
    }

    /// Returns what the stream takes from each of its servers for good. Clusters count the larger of its two sizes.
    fn added_load(&self, store: Store<'_>) -> u64 {
        let load = self.size.reserved.max(self.size.stored);
        load.saturating_sub(store.freed_by(self.replaced))
    }

    /// Returns what the stream adds to the reservations while the later ones are sent.
    fn kept_reservation(&self, store: Store<'_>) -> u64 {
        let reservation = match self.replaced {
            Some(_) => self.size.reserved,
            None => self.size.reservation(self.plan.upload.form),
        };
        reservation.saturating_sub(store.freed_by(self.replaced))
    }

    async fn room_for(&self, store: Store<'_>, bytes: u64, reserved: &Reserved) -> Room {
        let replicas = self.plan.replicas();
        let all = reserved.iter().chain([(&replicas, &bytes)]);
        let counted = all.map(|(own, bytes)| store.counted(replicas, *own, *bytes));
        if sum(counted) > store.account_room(replicas, self.replaced) {
            return Room::Short;
        }
        let request = Request {
            replicas,
            bytes: bytes.saturating_add(sum(reserved.values().copied())),
            replaced: self.replaced,
        };
        store.on_servers(request).await
    }

    /// Returns the best form that fits. With [`SizeLimit::Lifted`], other streams need the room of its reservation.
    async fn fit(&self, store: Store<'_>, limit: SizeLimit, reserved: &Reserved) -> Fit {
        let usual = UploadForm::default();
        if limit == SizeLimit::Planned {
            match self.room_for(store, self.size.room(usual), reserved).await {
                Room::Enough => return Fit::Confirmed(usual),
                Room::Unknown(doubt) => return Fit::Unconfirmed(usual, doubt),
                Room::Short => {}
            }
        }
        self.fit_smaller(store, limit, reserved).await
    }

    async fn fit_smaller(&self, store: Store<'_>, limit: SizeLimit, reserved: &Reserved) -> Fit {
        let version = store.target.version(&self.plan.config).await;
        let is_before = |first: Version| version.as_ref().is_some_and(|version| *version < first);
        if is_before(COUNTS_ARCHIVES_SINCE)
            && self.room_for(store, 1, reserved).await != Room::Short
        {
            return Fit::Confirmed(UploadForm::default());
        }
        let has_choice = store
            .choice_of_servers(self.plan.replicas())
            .await
            .is_some();
        let messages = if version < Some(MESSAGE_ARCHIVES_SINCE) {
            MessageArchive::Unsupported
        } else if self.requires_max_bytes() || (has_choice && limit == SizeLimit::Planned) {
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
            match self.room_for(store, bytes, reserved).await {
                Room::Enough => return Fit::Confirmed(form),
                Room::Unknown(doubt) => doubtful = Some(Fit::Unconfirmed(form, doubt)),
                Room::Short => {}
            }
            least = bytes;
        }
        doubtful.unwrap_or(Fit::Short(least))
    }

    fn record(&mut self, fit: &Fit) {
        let mut form = match *fit {
            Fit::Confirmed(form) | Fit::Unconfirmed(form, _) => form,
            Fit::Short(bytes) => {
                self.plan.upload.shortage = Some(bytes);
                return;
            }
        };
        if self.size.reserved == 0 {
            form.limit = SizeLimit::Planned;
        }
        self.plan.upload.form = form;
        // The check of the store limits has its own note for new streams.
        let is_doubtful = matches!(fit, Fit::Unconfirmed(..)) && self.replaced.is_some();
        if is_doubtful && self.size.stored >= NEGLIGIBLE_BYTES {
            self.plan.notes.push(format!(
                "it is unknown whether the servers have room to load its {}",
                ByteSize(self.size.stored)
            ));
        }
    }
}
