//! Words what a plan has found out about the room on its target.

use bytesize::ByteSize;

use super::fit::{Amount, Doubt, Excess, Measure, Resource, Shortage, tier_name};
use crate::backup::plan::placement::{PLACEMENT_PROBE_PREFIX, Placement};
use crate::backup::plan::restore_plan::RestorePlan;
use lifeboat_model::internal::config::Storage;

pub(super) const UNCERTAIN_LIMIT: &str = "room may be short, and the cluster chooses its servers, so it is unknown whether it gets its max_bytes";

pub(super) fn describe_uncertain_placement(placement: &Placement) -> String {
    format!(
        "the streams nearly fill the {} storage of the cluster, so they are restored one at a time; the cluster \
         chooses their servers, so it is unknown whether each gets room for its max_bytes",
        placement.storage()
    )
}

pub(super) fn describe_doubt(doubt: Doubt) -> String {
    let cause = match doubt {
        Doubt::NoProbe => format!(
            "that check needs one stream below max_streams, and the permission to create {PLACEMENT_PROBE_PREFIX}*"
        ),
        Doubt::OtherAccounts => String::from("that depends on what other accounts have reserved"),
    };
    format!("it is unknown whether the reservations leave room to load it; {cause}")
}

/// Describes the room that a stream lacks even in its smallest form.
pub(super) fn describe_short_upload(plan: &RestorePlan, bytes: u64) -> String {
    let storage = plan.settings().storage();
    format!(
        "to load it, servers need {} of {storage} storage that no other stream has reserved, and less is left; until \
         it is restored, lower the max_bytes of another stream, or raise the limit of the account or max_{storage}_store",
        ByteSize(bytes)
    )
}

pub(super) fn describe_excess(excess: &Excess) -> String {
    let Excess {
        limit, used, added, ..
    } = excess;
    let owner = match excess.tier {
        Some(replicas) => format!("tier {} of the account", tier_name(replicas)),
        None => String::from("the account"),
    };
    let (resource, remedy) = match excess.resource {
        Resource::Streams => (String::from("streams"), ""),
        Resource::Stored(storage) => (format!("bytes of {storage} storage"), ""),
        Resource::Reserved(storage) if excess.tier.is_none() => (
            format!("reserved bytes of {storage} storage"),
            "; max_bytes counts for each replica, so raise the limit of the account, or use a smaller --set max_bytes=SIZE",
        ),
        Resource::Reserved(storage) => (format!("reserved bytes of {storage} storage"), ""),
    };
    format!("{owner} allows {limit} {resource} and uses {used}; the restore adds {added}{remedy}")
}

pub(super) fn describe_amount(amount: Amount) -> String {
    let purpose = match (amount.measure, amount.storage) {
        (Measure::Reservation, Storage::Memory) => "max_bytes or messages",
        (Measure::Reservation, Storage::File) => "max_bytes",
        (Measure::Messages, _) => "messages",
    };
    format!(
        "{} more {} storage for {purpose}",
        ByteSize(amount.bytes),
        amount.storage
    )
}

/// Describes what the servers lack, and the remedy.
pub(super) fn describe_shortage(shortage: Shortage, is_standalone: bool) -> String {
    let lack = match shortage.servers {
        _ if is_standalone => String::from(", and the server has less left"),
        1 => String::from(" on one server, and every server has less left"),
        servers => format!(" on each of {servers} servers, and fewer have that much left"),
    };
    let other = match shortage.amount.measure {
        Measure::Reservation => "use a smaller --set max_bytes=SIZE",
        Measure::Messages => "delete other streams",
    };
    let (amount, storage) = (describe_amount(shortage.amount), shortage.amount.storage);
    format!("{amount}{lack}; raise max_{storage}_store in the server configuration, or {other}")
}
