//! Generates cases. Accounts have few streams and subjects, so that operations often affect each other.

use proptest::bool::weighted;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use crate::case::{
    Action, Body, Case, Consumer, Deliver, Filter, Hold, Kind, Operation, Point, Stream,
};

const STREAMS: usize = 3;
pub(crate) const KEYS: usize = 3;

/// `restarts` is the share of cases that restart their servers.
pub(crate) fn case(restarts: f64) -> impl Strategy<Value = Case> {
    // Shrinking follows this order, and cases without holds and restarts run faster.
    let parts = (
        weighted(restarts),
        vec(hold(), 0..=4),
        vec(stream(), 1..=STREAMS),
        vec(operation(12), 0..6),
        vec(operation(12), 0..12),
        weighted(0.15),
    );
    parts.prop_map(|(restart, during, streams, early, before, parallel)| {
        Case {
            streams,
            early,
            before,
            during,
            parallel,
            restart,
        }
        .normalized()
    })
}

/// Chooses a value by its weight, and shrinks towards the first.
fn choose<T: Copy + std::fmt::Debug + 'static>(
    weights: &[(usize, T)],
) -> impl Strategy<Value = T> + use<T> {
    let values = weights
        .iter()
        .flat_map(|(weight, value)| vec![*value; *weight]);
    select(values.collect::<Vec<_>>())
}

fn stream() -> impl Strategy<Value = Stream> {
    let kind = choose(&[
        (3, Kind::Limits),
        (5, Kind::WorkQueue),
        (2, Kind::Interest),
        (2, Kind::Bucket),
        (2, Kind::Objects),
        (2, Kind::Mirror),
        (3, Kind::Sourcing),
        (2, Kind::SourcingQueue),
    ]);
    let flags = [0.5, 0.2, 0.15, 0.5, 0.15, 0.5, 0.25, 0.3].map(weighted);
    let limits = (
        option::weighted(0.2, 2..10_usize),
        option::weighted(0.15, 30_000..90_000_usize),
        option::weighted(0.3, 1..4_usize),
    );
    let parts = (vec(consumer(), 0..=2), kind, 0..STREAMS, flags, limits);
    parts.prop_map(
        |(consumers, kind, upstream, flags, (max_msgs, max_bytes, per_subject))| {
            let [
                gated,
                memory,
                single_replica,
                small_blocks,
                compressed,
                rollups,
                ttls,
                discard_new,
            ] = flags;
            Stream {
                kind,
                upstream,
                gated,
                memory,
                single_replica,
                small_blocks,
                compressed,
                rollups,
                ttls,
                max_msgs,
                max_bytes,
                per_subject,
                discard_new,
                consumers,
            }
        },
    )
}

fn consumer() -> impl Strategy<Value = Consumer> {
    let filter = choose(&[
        (2, Filter::None),
        (4, Filter::Wildcard),
        (1, Filter::Key0),
        (1, Filter::Keys1And2),
    ]);
    let deliver = choose(&[
        (3, Deliver::All),
        (2, Deliver::New),
        (1, Deliver::Last),
        (1, Deliver::LastPerSubject),
        (1, Deliver::Sequence),
    ]);
    let parts = (
        filter,
        deliver,
        weighted(0.25),
        option::weighted(0.5, 1..=2_u64),
        weighted(0.4),
    );
    parts.prop_map(|(filter, deliver, memory, max_deliver, late)| Consumer {
        filter,
        deliver,
        memory,
        max_deliver,
        late,
    })
}

fn hold() -> impl Strategy<Value = Hold> {
    let point = prop_oneof![
        2 => Just(Point::BeforeSnapshot),
        4 => Just(Point::InSnapshot),
        3 => (0..6_usize).prop_map(Point::AfterSnapshot),
    ];
    let parts = (vec(operation(6), 1..5), point, 0..STREAMS);
    parts.prop_map(|(operations, point, stream)| Hold {
        point,
        stream,
        operations,
    })
}

/// `writes` is the weight of writes. Before the backup they fill the streams, and sources rarely move.
fn operation(writes: usize) -> impl Strategy<Value = Operation> {
    let action = choose(&[
        (2 * writes, Action::Write),
        (3, Action::Delete),
        (2, Action::Purge),
        (1, Action::PurgeAll),
        (2, Action::Rollup),
        (1, Action::RollupAll),
        (3, Action::Fetch),
        (6, Action::Ack),
        (1, Action::Nak),
        (4, Action::Fail),
        (3, Action::Requeue),
        (3, Action::RequeueOwnSubject),
        (14 - writes, Action::Move),
    ]);
    let body = choose(&[
        (5, Body::Short),
        (2, Body::Empty),
        (4, Body::Headers),
        (3, Body::Large),
        (1, Body::Zeros),
        (1, Body::LongTtl),
        (1, Body::ShortTtl),
    ]);
    let parts = (
        action,
        0..3_usize,
        0..STREAMS,
        0..KEYS,
        0..2_usize,
        0..STREAMS,
        body,
    );
    parts.prop_map(
        |(action, repeat, stream, key, consumer, target, body)| Operation {
            action,
            stream,
            key,
            consumer,
            repeat,
            target,
            body,
        },
    )
}
