//! Tests the forms and the order of uploads.

use serde_json::json;

use super::super::Doubt::{NoProbe, OtherAccounts};
use super::super::Fit::{Confirmed, Short, Unconfirmed};
use super::super::{Choice, Demand, Fit, Upload, arrange, fit_uploads, fit_way_back};
use super::{MIB, Target, new, replacing, stream};
use crate::backup::plan::upload_form::ArchiveChoice::{Compact, Messages, Usual};
use crate::backup::plan::upload_form::SizeLimit::{Lifted, Planned};
use crate::backup::plan::upload_form::UploadOrder::{Any, ByPlacement, BySize};
use crate::backup::plan::upload_form::{StreamSize, UploadForm, UploadOrder};

const AS_IT_IS: UploadForm = UploadForm::new(Usual, Planned);
const WITHOUT_LIMIT: UploadForm = UploadForm::new(Usual, Lifted);
const COMPACT: UploadForm = UploadForm::new(Compact, Lifted);
const AS_MESSAGES: UploadForm = UploadForm::new(Messages, Planned);

/// The usual archive has 2 MiB more than the messages, and the compact one a few hundred bytes.
fn upload(demand: Demand) -> Upload {
    let config = json!({ "max_bytes": demand.footprint.reserved });
    let mut size = StreamSize::of_stream(
        config.as_object().unwrap(),
        &[],
        demand.footprint.stored,
        false,
    );
    size.usual_archive = size.stored + 2 * MIB;
    Upload {
        stream: format!("{:?}", demand.footprint),
        upstreams: Vec::new(),
        demand,
        size,
    }
}

fn requiring_limit(demand: Demand) -> Upload {
    let mut upload = upload(demand);
    upload.size.requires_max_bytes = true;
    upload
}

/// Returns nothing if there is room to spare.
fn choices(target: &Target, uploads: &[Upload]) -> Vec<Choice> {
    let (choices, _) = target.trace(|capacity| match arrange(capacity, uploads)? {
        Some(arrangement) => fit_uploads(capacity, uploads, &arrangement),
        None => Ok(Vec::new()),
    });
    choices
}

fn fits(target: &Target, demands: &[Demand]) -> Vec<Fit> {
    let uploads = Vec::from_iter(demands.iter().cloned().map(upload));
    choices(target, &uploads)
        .iter()
        .map(|choice| choice.fit)
        .collect()
}

fn is_short(fits: &[Fit], mib: u64) -> bool {
    matches!(fits, [Short(bytes)] if bytes / MIB == mib)
}

#[test]
fn a_stream_gets_the_best_form_that_has_room() {
    let demand = [new(stream(1, 12, 10))];
    let on = |free, minor, patch| fits(&Target::with_free(&[free]).on(minor, patch), &demand);

    assert_eq!(on(24, 14, 6), [Confirmed(AS_IT_IS)]);
    assert_eq!(on(23, 14, 6), [Confirmed(WITHOUT_LIMIT)]);
    assert_eq!(on(11, 15, 0), [Confirmed(COMPACT)]);
    assert!(is_short(&on(10, 10, 27), 10));
    assert_eq!(on(10, 10, 26), [Confirmed(AS_IT_IS)]);
    assert!(is_short(&on(0, 10, 26), 10));

    let unlimited = [new(stream(1, 0, 10))];
    assert_eq!(
        fits(&Target::with_free(&[10]).on(15, 0), &unlimited),
        [Confirmed(AS_MESSAGES)]
    );
    assert!(is_short(
        &fits(&Target::with_free(&[10]).on(14, 6), &unlimited),
        10
    ));
}

#[test]
fn a_stream_keeps_its_limit_if_the_account_or_the_placement_needs_it() {
    let demand = new(stream(1, 12, 10));
    let required = choices(
        &Target::with_free(&[23]),
        &[requiring_limit(demand.clone())],
    );
    assert_eq!(
        (required[0].fit, required[0].may_lose_limit),
        (Confirmed(AS_MESSAGES), false)
    );

    let chosen = |free, minor, demand: &Demand| {
        let choice = choices(
            &Target::with_free(&[free, 0, 0]).on(minor, 0),
            &[upload(demand.clone())],
        )[0];
        (choice.fit, choice.may_lose_limit)
    };
    assert_eq!(chosen(24, 15, &demand), (Confirmed(AS_IT_IS), false));
    assert_eq!(chosen(23, 15, &demand), (Confirmed(AS_MESSAGES), true));
    assert_eq!(chosen(23, 14, &demand), (Confirmed(WITHOUT_LIMIT), true));
    assert_eq!(
        chosen(11, 14, &new(stream(1, 0, 10))),
        (Confirmed(COMPACT), false)
    );
}

#[test]
fn the_account_counts_an_upload_for_each_replica() {
    let (old, demand) = (stream(3, 12, 10), [new(stream(3, 12, 10))]);
    let cluster = |limit| Target::with_free(&[1000; 3]).with_account_limit(limit);

    assert_eq!(fits(&cluster(72), &demand), [Confirmed(AS_IT_IS)]);
    assert_eq!(fits(&cluster(71), &demand), [Confirmed(WITHOUT_LIMIT)]);
    assert_eq!(
        fits(&cluster(107).having(old), &demand),
        [Confirmed(WITHOUT_LIMIT)]
    );
    assert_eq!(
        fits(&cluster(72).having(old), &[replacing(old, old)]),
        [Confirmed(AS_IT_IS)]
    );
}

#[test]
fn streams_with_room_to_spare_are_not_arranged() {
    let demands = [
        new(stream(1, 12, 10)),
        new(stream(1, 0, 6)),
        new(stream(2, 6, 1)),
    ];
    let spares = |target: Target| fits(&target, &demands).is_empty();

    // The loads are 24 MiB, and the largest archive has 12.
    assert!(spares(Target::with_free(&[36])) && !spares(Target::with_free(&[35])));
    // Each server gets at most the average of 10, the largest load and the largest archive.
    assert!(spares(Target::with_free(&[34; 3])) && !spares(Target::with_free(&[33; 3])));
    assert!(!spares(Target::with_free(&[99; 3]).with_account_limit(53)));
    assert!(spares(Target::with_free(&[0]).mute()));

    let old = stream(1, 12, 10);
    assert!(
        fits(
            &Target::with_free(&[17]),
            &[replacing(old, old), demands[1].clone()]
        )
        .len()
            == 2
    );
    assert!(
        fits(
            &Target::with_free(&[18]),
            &[replacing(old, old), demands[1].clone()]
        )
        .is_empty()
    );
}

#[test]
fn a_cluster_is_not_asked_about_small_new_streams() {
    let probes = |free: &[u64], demand: Demand, archive| {
        let mut uploads = [upload(demand)];
        uploads[0].size.usual_archive = archive;
        let (arrangement, _) =
            Target::with_free(free).trace(|capacity| arrange(capacity, &uploads));
        arrangement.is_some()
    };
    let empty = stream(1, 0, 0);
    assert!(!probes(&[0; 3], new(empty), MIB - 2));
    assert!(probes(&[0; 3], new(empty), MIB - 1));
    assert!(probes(&[0; 3], replacing(empty, empty), 0));
    assert!(probes(&[0], new(empty), 0));
}

#[test]
fn new_streams_use_the_room_that_the_others_will_reserve() {
    let (target, full) = (Target::with_free(&[24]).on(14, 6), stream(1, 12, 10));
    assert_eq!(
        fits(&target, &[new(full), new(full)]),
        [Confirmed(WITHOUT_LIMIT); 2]
    );

    let unlimited = new(stream(1, 0, 12));
    assert_eq!(
        fits(&target, &[unlimited.clone(), unlimited]),
        [Confirmed(AS_IT_IS); 2]
    );

    // A replacement gets its limit at once, so the next one has 12 MiB less.
    let replacement = replacing(stream(1, 0, 0), full);
    let expected = [Confirmed(AS_IT_IS), Confirmed(COMPACT)];
    assert_eq!(fits(&target, &[replacement.clone(), replacement]), expected);
    let replacement = replacing(stream(1, 0, 0), full);
    let expected = [Confirmed(WITHOUT_LIMIT), Confirmed(COMPACT)];
    assert_eq!(
        fits(
            &Target::with_free(&[23]).on(14, 6),
            &[replacement.clone(), replacement]
        ),
        expected
    );
}

#[test]
fn the_order_matters_if_streams_keep_room_or_the_cluster_chooses() {
    let demands = || {
        [
            new(stream(1, 4, 3)),
            new(stream(1, 12, 10)),
            new(stream(1, 8, 5)),
        ]
    };
    let arranged = |free: &[u64], uploads: &[Upload]| -> (Vec<UploadOrder>, bool) {
        let (arrangement, _) = Target::with_free(free).trace(|capacity| arrange(capacity, uploads));
        arrangement
            .map(|found| (found.orders.clone(), found.is_uncertain()))
            .unwrap()
    };

    assert_eq!(
        arranged(&[24], &demands().map(upload)),
        (vec![Any; 3], false)
    );
    let by_size = vec![BySize(2), BySize(0), BySize(1)];
    assert_eq!(
        arranged(&[24], &demands().map(requiring_limit)),
        (by_size, false)
    );
    let by_placement = vec![ByPlacement(2), ByPlacement(0), ByPlacement(1)];
    assert_eq!(
        arranged(&[13; 3], &demands().map(upload)),
        (by_placement, true)
    );
    let replicated = [stream(3, 4, 3), stream(3, 12, 10)].map(new).map(upload);
    assert_eq!(arranged(&[16; 3], &replicated), (vec![Any; 2], false));

    let mut uploads = demands().map(requiring_limit);
    uploads[1].upstreams.push(uploads[0].stream.clone());
    let sent = choices(&Target::with_free(&[24]), &uploads);
    assert_eq!(
        Vec::from_iter(sent.iter().map(|choice| choice.upload)),
        [2, 0, 1]
    );

    let chosen = choices(&Target::with_free(&[13; 3]), &demands().map(upload));
    assert!(
        chosen
            .iter()
            .all(|choice| choice.fit == Confirmed(WITHOUT_LIMIT) && !choice.may_lose_limit)
    );
}

#[test]
fn a_probe_with_fewer_replicas_follows_one_that_the_account_rejects() {
    let demand = [new(stream(3, 12, 10))];
    let mut target = Target::with_free(&[24; 3]);
    target.limits_replicas = true;
    assert_eq!(fits(&target, &demand), [Confirmed(AS_IT_IS)]);
}

#[test]
fn unknown_room_is_a_doubt_for_a_large_replacement() {
    let doubt = |demand| {
        let choice = choices(&Target::with_free(&[0]).mute(), &[upload(demand)])[0];
        assert_eq!(choice.fit, Unconfirmed(AS_IT_IS, NoProbe));
        choice.is_doubtful
    };
    let (small, large) = (stream(1, 0, 0), stream(1, 0, 1));
    assert!(doubt(replacing(large, large)));
    assert!(!doubt(replacing(small, small)) && !doubt(new(large)));
    assert!(!choices(&Target::with_free(&[9]), &[upload(replacing(large, large))])[0].is_doubtful);
}

#[test]
fn the_way_back_counts_on_what_the_deletion_frees() {
    let way_back = |target: Target, old| {
        let mut upload = upload(replacing(old, old));
        upload.size.usual_archive = u64::MAX;
        target
            .on(14, 6)
            .having(old)
            .trace(|capacity| fit_way_back(capacity, &upload))
            .0
    };
    let (limited, full, unlimited) = (stream(3, 12, 10), stream(3, 10, 10), stream(3, 0, 10));

    assert_eq!(
        way_back(Target::with_free(&[0; 3]), limited),
        Confirmed(COMPACT)
    );
    assert!(is_short(&[way_back(Target::with_free(&[0; 3]), full)], 10));
    assert_eq!(
        way_back(Target::with_free(&[0; 3]).mute(), full),
        Unconfirmed(COMPACT, NoProbe)
    );
    assert_eq!(
        way_back(Target::with_free(&[0; 3]).mute(), unlimited),
        Confirmed(COMPACT)
    );

    // The messages of the stream itself count against a probe, and other accounts can have reserved that room.
    let beside = |reserved| Target::with_free(&[2; 3]).having(stream(3, reserved, 0));
    assert_eq!(
        way_back(beside(1), unlimited),
        Unconfirmed(COMPACT, OtherAccounts)
    );
    assert!(is_short(&[way_back(beside(2), unlimited)], 10));

    let mut elsewhere = beside(2);
    elsewhere.occupants[0].leader = Some(String::from("n2"));
    assert_eq!(
        way_back(elsewhere.clone(), unlimited),
        Unconfirmed(COMPACT, OtherAccounts)
    );
    elsewhere.occupants[0].followers[0] = String::from("n1");
    assert!(is_short(&[way_back(elsewhere, unlimited)], 10));
}
