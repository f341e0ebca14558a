//! Makes the demands of restore plans, and writes into the plans how those fit.

use std::collections::BTreeMap;

use bytesize::ByteSize;

use super::fit::{
    Capacity, Choice, Demand, Fit, Footprint, Limit, Occupant, Upload, arrange,
    find_account_excesses, find_system_shortage, fit_limits, fit_uploads, fit_way_back,
};
use super::probes::resolve;
use super::wording::{
    UNCERTAIN_LIMIT, describe_amount, describe_doubt, describe_excess, describe_short_upload,
    describe_shortage, describe_uncertain_placement,
};
use crate::backup::options::IfExists;
use crate::backup::plan::placement::Placement;
use crate::backup::plan::restore_plan::{Action, RestorePlan};
use crate::backup::plan::target_account::TargetAccount;
use crate::backup::plan::upload_form::{SizeLimit, StreamSize, reservation_of, stored_bytes};
use crate::backup::stream_backup::StreamBackup;
use crate::survey::RollCall;
use lifeboat_client::internal::StreamInfo;
use lifeboat_model::internal::config::Storage;
use lifeboat_model::internal::finding::{Findings, topics};
use lifeboat_model::internal::upstreams;

/// What concerns the streams of a restore together.
#[derive(Debug, Default)]
pub(crate) struct SharedLimits {
    /// Limits of the account or its servers that the streams exceed together.
    pub(crate) exceeded: Vec<String>,
    /// Checks without a result.
    pub(crate) findings: Findings,
}

/// Sets how each stream is sent. Returns notes about the streams together.
pub(crate) async fn plan_uploads(
    target: &TargetAccount,
    streams: Vec<(&StreamBackup, &mut RestorePlan)>,
    if_exists: IfExists,
) -> Vec<String> {
    let mut groups = BTreeMap::<Placement, (Vec<Upload>, Vec<&mut RestorePlan>)>::new();
    for (backup, plan) in streams {
        let size = StreamSize::of_backup(&plan.config, backup, plan.upload.requires_max_bytes);
        let upload = upload_of(target, plan, size);
        if upload.demand.replaced.is_none() || if_exists == IfExists::Replace {
            let (uploads, plans) = groups.entry(upload.demand.placement.clone()).or_default();
            uploads.push(upload);
            plans.push(plan);
        }
    }

    let (mut capacity, mut notes) = (capacity_of(target), Vec::new());
    for (placement, (uploads, mut plans)) in groups {
        let arranging = resolve(target, &mut capacity, |capacity| {
            arrange(capacity, &uploads)
        });
        let Some(arrangement) = arranging.await else {
            continue;
        };
        let fitting = |capacity: &Capacity| fit_uploads(capacity, &uploads, &arrangement);
        for choice in resolve(target, &mut capacity, fitting).await {
            let plan = &mut *plans[choice.upload];
            plan.upload.order = arrangement.orders[choice.upload];
            record_choice(plan, choice);
        }
        notes.extend(
            arrangement
                .is_uncertain()
                .then(|| describe_uncertain_placement(&placement)),
        );
    }
    notes
}

fn record_choice(plan: &mut RestorePlan, choice: Choice) {
    let footprint = footprint_of(plan);
    match choice.fit {
        Fit::Confirmed(form) | Fit::Unconfirmed(form, _) => plan.upload.form = form,
        Fit::Short(bytes) => plan.upload.shortage = Some(bytes),
    }
    if footprint.reserved == 0 {
        plan.upload.form.limit = SizeLimit::Planned;
    }

    if choice.is_doubtful {
        plan.findings.add(
            topics::TARGET_BEHAVIOUR,
            format!(
                "it is unknown whether the servers have room to load its {}",
                ByteSize(footprint.stored)
            ),
        );
    }
    plan.findings.add_all(
        topics::TARGET_BEHAVIOUR,
        choice.may_lose_limit.then(|| String::from(UNCERTAIN_LIMIT)),
    );
}

/// Adds an obstacle to each stream that is too large. The streams have to be sent, and their uploads planned.
pub(crate) async fn check_limits(
    target: &TargetAccount,
    plans: &mut [&mut RestorePlan],
) -> SharedLimits {
    let demands = Vec::from_iter(plans.iter().map(|plan| demand_of(target, plan)));
    let is_possible: Vec<bool> = plans.iter().map(|plan| !plan.is_refused()).collect();
    let fitting = |capacity: &Capacity| fit_limits(capacity, &demands, &is_possible);
    let limits = resolve(target, &mut capacity_of(target), fitting).await;

    let (mut shared, is_standalone) = (SharedLimits::default(), target.connection.is_standalone());
    for limit in limits {
        match limit {
            Limit::Account(excess) => shared.exceeded.push(describe_excess(&excess)),
            Limit::Together(shortage) => shared.exceeded.push(format!(
                "together, the streams need {}",
                describe_shortage(shortage, is_standalone)
            )),
            Limit::Stream { demand, shortage } => {
                let shortage = describe_shortage(shortage, is_standalone);
                plans[demand].findings.add(topics::NO_ROOM, format!("it needs {shortage}"));
            }
            Limit::Replacement { demand, amount } => plans[demand].findings.add(topics::TARGET_BEHAVIOUR, format!(
                "it only fits if the servers of the existing stream have {}, which some servers lack; otherwise it \
                 is restored without max_bytes",
                describe_amount(amount)
            )),
            Limit::Unknown { amount, reason } => shared.findings.add(topics::TARGET_BEHAVIOUR, format!(
                "it is unknown whether the servers have room for {}: {reason}",
                describe_amount(amount)
            )),
        }
    }

    // A stream that does not fit at all has a better explanation already.
    for plan in plans.iter_mut().filter(|plan| !plan.is_refused()) {
        let shortage = plan.upload.shortage.filter(|_| shared.exceeded.is_empty());
        let obstacle = shortage.map(|bytes| describe_short_upload(plan, bytes));
        plan.findings.add_all(topics::NO_ROOM, obstacle);
    }
    shared
}

/// Describes the room that is missing to put an existing stream back after its deletion. `plan` is that of its restore.
pub(crate) async fn find_obstacles_of_way_back(
    target: &TargetAccount,
    plan: &RestorePlan,
) -> Vec<String> {
    let requires_max_bytes = plan.upload.requires_max_bytes;
    let size = StreamSize::of_stream(
        &plan.config,
        &plan.consumers,
        plan.bytes,
        requires_max_bytes,
    );
    let (upload, mut capacity) = (upload_of(target, plan, size), capacity_of(target));

    let checking = |capacity: &Capacity| find_account_excesses(capacity, &[&upload.demand]);
    let excesses = resolve(target, &mut capacity, checking).await;
    if !excesses.is_empty() || plan.is_refused() {
        return excesses.iter().map(describe_excess).collect();
    }

    match resolve(target, &mut capacity, |capacity| {
        fit_way_back(capacity, &upload)
    })
    .await
    {
        Fit::Confirmed(_) => Vec::new(),
        Fit::Unconfirmed(_, doubt) => vec![describe_doubt(doubt)],
        Fit::Short(bytes) => vec![describe_short_upload(plan, bytes)],
    }
}

/// Describes the storage that the accounts of a system lack together. The plan of each counts on the same free space.
pub(crate) fn describe_system_shortages<'a>(
    plans: impl Iterator<Item = &'a RestorePlan>,
    call: &RollCall,
) -> Vec<String> {
    let new = plans.filter(|plan| plan.action == Action::Create);
    let streams = Vec::from_iter(new.map(footprint_of));

    let shortages = Storage::ALL.into_iter().filter_map(|storage| {
        let free = call.free_bytes(storage);
        let [needed, free] = [find_system_shortage(&streams, storage, free)?, free].map(ByteSize);
        Some(format!(
            "the accounts need {needed} of {storage} storage, but all servers together have {free}; raise their limits, or use --exclude-account"
        ))
    });
    shortages.collect()
}

fn footprint_of(plan: &RestorePlan) -> Footprint {
    let settings = plan.settings();
    Footprint {
        storage: settings.storage(),
        replicas: settings.replicas(),
        reserved: reservation_of(settings),
        stored: stored_bytes(settings, plan.bytes, plan.messages),
    }
}

fn demand_of(target: &TargetAccount, plan: &RestorePlan) -> Demand {
    Demand {
        footprint: footprint_of(plan),
        placement: Placement::servers_of(&plan.config, target.connection.is_standalone()),
        replaced: target.stream(&plan.stream).map(occupant_of),
        has_new_name: plan.action == Action::Create,
    }
}

fn upload_of(target: &TargetAccount, plan: &RestorePlan, size: StreamSize) -> Upload {
    Upload {
        stream: plan.stream.clone(),
        upstreams: upstreams(&plan.config).map(str::to_owned).collect(),
        demand: demand_of(target, plan),
        size,
    }
}

fn occupant_of(info: &StreamInfo) -> Occupant {
    let settings = info.settings();
    Occupant {
        name: info.name().to_owned(),
        footprint: Footprint {
            storage: settings.storage(),
            replicas: settings.replicas(),
            reserved: reservation_of(settings),
            stored: info.state.bytes,
        },
        leader: info.leader().map(str::to_owned),
        followers: info.followers().into_iter().map(str::to_owned).collect(),
    }
}

fn capacity_of(target: &TargetAccount) -> Capacity {
    let occupants = target.streams.infos.iter().map(occupant_of).collect();
    Capacity::new(&target.totals, occupants, target.connection.is_standalone())
}
