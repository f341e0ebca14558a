//! Generates cases. Accounts have few streams and subjects, so that operations often affect each other.
//!
//! Most defects need several operations of one sort. So most cases have a theme, which prefers some kinds of streams
//! and some actions.

use std::fmt::Debug;

use proptest::bool::weighted;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::strategy::Union;

use crate::case::{
    Action, Body, Case, Consumer, Deliver, Filter, Hold, Kind, Operation, Point, Stream,
};

const STREAMS: usize = 3;
pub(crate) const KEYS: usize = 3;
/// The weight of a theme's choices. All others have the weight 1.
const PREFERRED: usize = 10;

const ORIGINS: [Kind; 5] = [
    Kind::Limits,
    Kind::WorkQueue,
    Kind::Interest,
    Kind::Bucket,
    Kind::Objects,
];
const DERIVED: [Kind; 3] = [Kind::Mirror, Kind::Sourcing, Kind::SourcingQueue];
const ACTIONS: [Action; 13] = [
    Action::Write,
    Action::Delete,
    Action::Purge,
    Action::PurgeAll,
    Action::Rollup,
    Action::RollupAll,
    Action::Fetch,
    Action::Ack,
    Action::Nak,
    Action::Fail,
    Action::Requeue,
    Action::RequeueOwnSubject,
    Action::Move,
];

/// The choices that a case prefers.
struct Theme {
    first_stream: &'static [Kind],
    other_streams: &'static [Kind],
    min_streams: usize,
    min_consumers: usize,
    before: &'static [Action],
    during: &'static [Action],
}

const MIXED: Theme = Theme {
    first_stream: &[],
    other_streams: &[],
    min_streams: 1,
    min_consumers: 0,
    before: &[Action::Write],
    during: &[],
};

const THEMES: [Theme; 5] = [
    MIXED,
    // Values are replaced.
    Theme {
        first_stream: &[Kind::Limits, Kind::Bucket, Kind::Objects],
        during: &[Action::Write, Action::Write, Action::Rollup, Action::Delete],
        ..MIXED
    },
    // Consumers acknowledge some messages.
    Theme {
        first_stream: &[Kind::Limits, Kind::WorkQueue, Kind::Interest],
        min_consumers: 1,
        before: &[
            Action::Write,
            Action::Fetch,
            Action::Ack,
            Action::Ack,
            Action::Fail,
        ],
        during: &[Action::Write, Action::Ack],
        ..MIXED
    },
    // Jobs pass through stages.
    Theme {
        first_stream: &[Kind::WorkQueue, Kind::WorkQueue, Kind::Interest],
        other_streams: &[Kind::WorkQueue, Kind::Limits],
        min_consumers: 1,
        before: &[Action::Write, Action::Write, Action::Fail, Action::Ack],
        during: &[Action::Requeue, Action::Requeue, Action::RequeueOwnSubject],
        ..MIXED
    },
    // Messages move between streams.
    Theme {
        first_stream: &[Kind::Limits, Kind::WorkQueue, Kind::WorkQueue],
        other_streams: &[
            Kind::Mirror,
            Kind::Sourcing,
            Kind::Sourcing,
            Kind::SourcingQueue,
        ],
        min_streams: 2,
        before: &[Action::Write, Action::Write, Action::Ack],
        during: &[Action::Move, Action::Move, Action::Write],
        ..MIXED
    },
];

/// `restarts` is the share of cases that restart their servers.
pub(crate) fn case(restarts: f64) -> impl Strategy<Value = Case> {
    Union::new(THEMES.iter().map(|theme| case_of(theme, restarts)))
}

fn case_of(theme: &Theme, restarts: f64) -> impl Strategy<Value = Case> + use<> {
    let all_kinds = [&ORIGINS[..], &DERIVED[..]].concat();
    let first = stream(prefer(&ORIGINS, theme.first_stream), theme.min_consumers);
    let others = stream(prefer(&all_kinds, theme.other_streams), 0);
    let before = || operation(prefer(&ACTIONS, theme.before));
    // Shrinking follows this order, and cases without restarts and holds run faster.
    let parts = (
        (weighted(restarts), weighted(0.25)),
        prop_oneof![1 => vec(hold(theme), 0..=1), 4 => vec(hold(theme), 1..=3)],
        vec(others, theme.min_streams - 1..STREAMS),
        vec(before(), 0..4),
        vec(before(), 0..10),
        vec(operation(select(vec![Action::Write])), 1..3),
        first,
        weighted(0.15),
    );
    parts.prop_map(
        |((restart, is_patient), during, others, early, before, writes, first, parallel)| {
            // A source that starts before its upstream waits ten seconds, so few of these cases restart.
            let restart =
                restart && (is_patient || !others.iter().any(|stream| stream.kind.is_derived()));
            let (streams, before) = ([vec![first], others].concat(), [writes, before].concat());
            Case {
                streams,
                early,
                before,
                during,
                parallel,
                restart,
                points: false,
                batches: false,
                system: false,
            }
            .normalized()
        },
    )
}

/// Chooses a value by its weight, and shrinks towards the first.
fn choose<T: Copy + Debug + 'static>(weights: &[(usize, T)]) -> impl Strategy<Value = T> + use<T> {
    let values = weights
        .iter()
        .flat_map(|(weight, value)| vec![*value; *weight]);
    select(values.collect::<Vec<_>>())
}

fn prefer<T: Copy + Debug + PartialEq + 'static>(
    all: &[T],
    preferred: &[T],
) -> impl Strategy<Value = T> + use<T> {
    let weight =
        |value: &T| 1 + PREFERRED * preferred.iter().filter(|other| *other == value).count();
    choose(
        &all.iter()
            .map(|value| (weight(value), *value))
            .collect::<Vec<_>>(),
    )
}

/// Chooses a stream, mostly the first.
fn index() -> impl Strategy<Value = usize> {
    choose(&[(4, 0), (1, 1), (1, 2)])
}

fn stream(
    kind: impl Strategy<Value = Kind>,
    min_consumers: usize,
) -> impl Strategy<Value = Stream> {
    let flags = [0.6, 0.2, 0.15, 0.4, 0.15, 0.5, 0.25, 0.3].map(weighted);
    let limits = (
        option::weighted(0.2, 2..10_usize),
        option::weighted(0.15, 30_000..90_000_usize),
        option::weighted(0.3, 1..4_usize),
    );
    let parts = (
        vec(consumer(), min_consumers..=2),
        kind,
        index(),
        flags,
        limits,
    );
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

fn hold(theme: &Theme) -> impl Strategy<Value = Hold> + use<> {
    let point = prop_oneof![
        1 => Just(Point::BeforeSnapshot),
        4 => Just(Point::InSnapshot),
        2 => (0..6_usize).prop_map(Point::AfterSnapshot),
    ];
    let parts = (
        vec(operation(prefer(&ACTIONS, theme.during)), 1..5),
        point,
        index(),
    );
    parts.prop_map(|(operations, point, stream)| Hold {
        point,
        stream,
        operations,
    })
}

fn operation(action: impl Strategy<Value = Action>) -> impl Strategy<Value = Operation> {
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
        index(),
        0..KEYS,
        choose(&[(2, 0), (1, 1)]),
        index(),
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
