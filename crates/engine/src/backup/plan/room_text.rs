//! Words what a plan has found out about the room on its target.

use bytesize::ByteSize;

use super::free_room::Doubt;
use super::placement::{PLACEMENT_PROBE_PREFIX, Placement};
use super::restore_plan::RestorePlan;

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
pub(super) fn describe_shortage(plan: &RestorePlan, bytes: u64) -> String {
    let storage = plan.settings().storage();
    format!(
        "to load it, servers need {} of {storage} storage that no other stream has reserved, and less is left; until \
         it is restored, lower the max_bytes of another stream, or raise the limit of the account or max_{storage}_store",
        ByteSize(bytes)
    )
}
