//! Tests of the reader with written conversations, and with generated ones whose events are known.

use super::requests::MAX_BYTES;
use super::{Requests, Session};
use crate::history::{AppEvent, PublishOutcome};
use lifeboat_archive::internal::protocol::{MAX_LINE, MAX_MESSAGE};
use lifeboat_model::internal::Digest;

#[derive(Default)]
struct Wire {
    session: Session,
    requests: Requests,
    events: Vec<AppEvent>,
}

impl Wire {
    fn send(&mut self, bytes: impl AsRef<[u8]>) {
        let sink = &mut |event| self.events.push(event);
        (self.session).send(1, bytes.as_ref(), &mut self.requests, sink);
    }

    fn receive(&mut self, bytes: impl AsRef<[u8]>) {
        let sink = &mut |event| self.events.push(event);
        (self.session).receive(bytes.as_ref(), &mut self.requests, sink);
    }

    fn respond(&mut self, subject: &str, body: &str) {
        self.receive(format!("MSG {subject} 1 {}\r\n{body}\r\n", body.len()));
    }

    /// Ends the application, and describes its events without those of the connection.
    #[expect(clippy::wildcard_enum_match_arm, reason = "others are not compared")]
    fn finish(mut self) -> Vec<String> {
        (self.requests).give_up_until(u64::MAX, &mut |event| self.events.push(event));
        let describe = |event: AppEvent| match event {
            AppEvent::Published(one) => Some(match one.outcome {
                PublishOutcome::Acknowledged(ack) => {
                    format!("{} {} at {}", one.subject, one.payload, ack.sequence)
                }
                PublishOutcome::Rejected { .. } => format!("{} rejected", one.subject),
                PublishOutcome::Unknown { .. } => format!("{} unknown", one.subject),
            }),
            AppEvent::Delivered(one) => Some(format!(
                "{} delivers {} {:?}",
                one.consumer.name, one.sequence, one.payload
            )),
            AppEvent::Acked(one) => Some(format!("ack {} {}", one.sequence, one.is_final)),
            AppEvent::Removed(one) => Some(format!(
                "remove {:?} {}-{}",
                one.filter, one.first, one.last
            )),
            AppEvent::Unrecorded { reason } => Some(reason),
            _ => None,
        };
        self.events.into_iter().filter_map(describe).collect()
    }
}

const STORED: &str = r#"{"stream":"S","seq":7}"#;

/// Writes a message in one of the spellings that the protocol allows.
fn message(random: &mut fastrand::Rng, name: &str, arguments: &str, payload: &[u8]) -> Vec<u8> {
    let headers = if random.bool() {
        "NATS/1.0\r\nA: b\r\n\r\n"
    } else {
        ""
    };
    let total = headers.len() + payload.len();
    let mut name = format!("{}{name}", if headers.is_empty() { "" } else { "H" });
    if random.bool() {
        name.make_ascii_lowercase();
    }
    let line = match headers.len() {
        0 => format!("{name} {arguments} {total}\r\n"),
        length => format!("{name} {arguments} {length} {total}\r\n"),
    };
    let line = line.replace(' ', [" ", "\t", "  "][random.usize(..3)]);
    [line.as_bytes(), headers.as_bytes(), payload, b"\r\n"].concat()
}

/// Returns what the client sends, what it then receives, and the events of each.
fn conversation(random: &mut fastrand::Rng) -> ([Vec<u8>; 2], Vec<String>) {
    let (mut sent, mut received) = (b"CONNECT {}\r\n".to_vec(), b"INFO {}\r\n".to_vec());
    let (mut first, mut then) = (Vec::new(), Vec::new());
    for number in 1..random.u64(2..30) {
        let pieces: [&[u8]; 5] = [
            b"\r\n",
            b"PUB a b 1\r\n",
            b"\xff",
            b"x",
            b"MSG a 1 0\r\n\r\n",
        ];
        let payload: Vec<_> = (0..random.usize(..6))
            .map(|_| pieces[random.usize(..5)])
            .collect();
        let (payload, inbox) = (payload.concat(), format!("_INBOX.{number}"));
        let digest = Digest::of(&payload);
        let prefix = ["$JS.ACK", "$JS.ACK.domain.hash"][random.usize(..2)];
        let ack = format!("{prefix}.S.c.1.{number}.5.99.0");
        match random.u8(..5) {
            0 => {
                sent.extend(message(random, "PUB", &format!("s.a {inbox}"), &payload));
                let body = format!(r#"{{"stream":"S", "seq":{number}}}"#);
                received.extend(message(
                    random,
                    "MSG",
                    &format!("{inbox} 1"),
                    body.as_bytes(),
                ));
                then.push(format!("s.a {digest} at {number}"));
            }
            1 => {
                received.extend(message(random, "MSG", &format!("s.a 2 {ack}"), &payload));
                then.push(format!("c delivers {number} Some({digest})"));
            }
            2 => {
                let (body, is_final) =
                    [("", true), ("+ACK", true), ("-NAK", false)][random.usize(..3)];
                sent.extend(message(random, "PUB", &ack, body.as_bytes()));
                first.push(format!("ack {number} {is_final}"));
            }
            3 => {
                sent.extend(message(
                    random,
                    "PUB",
                    &format!("service {inbox}"),
                    &payload,
                ));
                received.extend(message(random, "MSG", &format!("{inbox} 1"), &payload));
            }
            _ => {
                sent.extend(b"PING\r\nSUB a 3\r\nUNSUB 3 1\r\n");
                received.extend(b"PONG\r\n+OK\r\n-ERR 'Permissions Violation'\r\n");
            }
        }
    }
    ([sent, received], [first, then].concat())
}

fn read_in_pieces(random: &mut fastrand::Rng, [sent, received]: &[Vec<u8>; 2]) -> Vec<String> {
    let (mut wire, longest) = (Wire::default(), [1, 7, 100, 10_000][random.usize(..4)]);
    for (mut bytes, is_sent) in [(&sent[..], true), (&received[..], false)] {
        while !bytes.is_empty() {
            let (piece, rest) = bytes.split_at(random.usize(..=longest).min(bytes.len()));
            if is_sent {
                wire.send(piece)
            } else {
                wire.receive(piece)
            }
            bytes = rest;
        }
    }
    // Requests of one moment are given up in any order.
    let mut events = wire.finish();
    let known = events.iter().take_while(|one| !one.ends_with("unknown"));
    let known = known.count();
    events[known..].sort();
    events
}

#[test]
fn generated_conversations_have_their_events_however_they_are_split() {
    for seed in 0..500 {
        let random = &mut fastrand::Rng::with_seed(seed);
        let (bytes, expected) = conversation(random);
        assert_eq!(read_in_pieces(random, &bytes), expected, "seed {seed}");
    }
}

#[test]
fn damaged_conversations_have_the_same_events_however_they_are_split() {
    let mut unrecorded = 0;
    for seed in 0..1000 {
        let random = &mut fastrand::Rng::with_seed(seed);
        let (mut bytes, _) = conversation(random);
        let side = &mut bytes[random.usize(..2)];
        let position = random.usize(..side.len());
        side[position] = b"\r\n 9.\0"[random.usize(..6)];
        let events = read_in_pieces(random, &bytes);
        assert_eq!(read_in_pieces(random, &bytes), events, "seed {seed}");
        unrecorded += u32::from(events.iter().any(|one| one.contains("not be followed")));
    }
    assert!(unrecorded > 100, "{unrecorded}");
}

#[test]
fn connection_that_cannot_be_followed_is_reported_once() {
    let stored = format!("MSG r 1 {}\r\n{STORED}\r\n", STORED.len());
    for (sent, received, reason) in [
        ("\x16\x03\x01\n", "", "without TLS"),
        (&"x".repeat(MAX_LINE + 1), "", "256 KiB"),
        (&format!("PUB a {}\r\n", MAX_MESSAGE + 1), "", "65 MiB"),
        ("PUB a 1\r\nxy\r\n", "", "longer than it states"),
        ("HPUB a 2 1\r\n", "", "invalid arguments"),
        (
            "PUB a r 1\r\nx\r\nPUB a r 1\r\ny\r\n",
            &stored,
            "one subject",
        ),
        ("", "INFO {\"connect_urls\":[\"a:1\"]}\r\n", "advertises"),
        ("", "MSG a 1 $JS.ACK.S 0\r\n\r\n", "unknown form"),
    ] {
        let mut wire = Wire::default();
        wire.send(sent);
        wire.receive(received);
        wire.send("nonsense\r\n");
        let mut events = wire.finish();
        events.retain(|event| event.contains("not be followed"));
        assert!(
            events.len() == 1 && events[0].contains(reason),
            "{events:?}"
        );
    }
}

#[test]
fn waiting_requests_are_bounded() {
    let (mut wire, subject) = (Wire::default(), "s".repeat(MAX_LINE / 2));
    for number in 0..=MAX_BYTES / subject.len() {
        wire.send(format!("PUB {subject} r{number} 0\r\n\r\n"));
    }
    assert!(wire.finish().iter().any(|one| one.contains("too many")));
}

#[test]
fn acknowledgement_counts_after_a_reconnect_and_after_another_response() {
    let mut wire = Wire::default();
    wire.send("PUB a r1 0\r\n\r\nPUB b r2 0\r\n\r\nPUB c r3 0\r\n\r\nPUB d r4 0\r\n\r\n");
    wire.session = Session::default();
    wire.respond("r1", "from a subscriber");
    wire.respond("r1", STORED);
    wire.receive("HMSG r2 1 16 16\r\nNATS/1.0 503\r\n\r\n\r\n");
    wire.respond(
        "r3",
        r#"{"error":{"code":400,"err_code":10071},"stream":"S","seq":0}"#,
    );
    let stored = format!("a {} at 7", Digest::of(b""));
    assert_eq!(
        wire.finish(),
        [&stored, "b rejected", "c rejected", "d unknown"]
    );
}

#[test]
fn removals_count_unless_a_server_refuses_them() {
    let mut wire = Wire::default();
    wire.send("PUB $JS.API.STREAM.PURGE.S r1 24\r\n{\"filter\":\"a.*\",\"seq\":5}\r\n");
    wire.respond("r1", r#"{"success":true}"#);
    wire.send("PUB $JS.API.STREAM.PURGE.S r2 0\r\n\r\n");
    wire.respond("r2", r#"{"error":{"err_code":10110}}"#);
    wire.send("HPUB k r3 30 30\r\nNATS/1.0\r\nNats-Rollup: sub\r\n\r\n\r\n");
    wire.respond("r3", STORED);
    wire.send("PUB $JS.hub.API.STREAM.MSG.DELETE.S r4 9\r\n{\"seq\":3}\r\n");
    let mut events = wire.finish();
    events.retain(|event| event.starts_with("remove"));
    let (purge, rollup) = (r#"remove Some("a.*") 0-4"#, r#"remove Some("k") 0-6"#);
    assert_eq!(events, [purge, rollup, "remove None 3-3"]);
}

#[test]
fn a_batch_is_acknowledged_without_its_end_marker() {
    let (mut atomic, mut fast) = (Wire::default(), Wire::default());
    for (number, commit, reply) in [
        (1, "", ""),
        (2, "", ""),
        (3, "Nats-Batch-Commit: eob\r\n", "r "),
    ] {
        let headers = format!(
            "NATS/1.0\r\nNats-Batch-Id: b\r\nNats-Batch-Sequence: {number}\r\n{commit}\r\n"
        );
        let size = headers.len();
        atomic.send(format!(
            "HPUB s.{number} {reply}{size} {size}\r\n{headers}\r\n"
        ));
        let operation = [0, 1, 3][number - 1];
        fast.send(format!(
            "PUB s.{number} r.b.10.fail.{number}.{operation}.$FI 0\r\n\r\n"
        ));
    }
    atomic.respond("r", STORED);
    fast.respond("r.b.10.fail.3.3.$FI", STORED);
    let stored = |number, sequence| format!("s.{number} {} at {sequence}", Digest::of(b""));
    assert_eq!(atomic.finish(), [stored(1, 6), stored(2, 7)]);
    assert_eq!(fast.finish(), [String::from("s.1 unknown"), stored(2, 7)]);
}

#[rstest::rstest]
#[case(r#"{"success":true}"#, false)]
#[case(r#"{"error":{"err_code":10059}}"#, true)]
fn the_rejected_deletion_of_a_consumer_is_taken_back(
    #[case] response: &str,
    #[case] is_rejected: bool,
) {
    let mut wire = Wire::default();
    wire.send("PUB $JS.API.CONSUMER.DELETE.S.c inbox 0\r\n\r\n");
    wire.respond("inbox", response);
    assert!(matches!(wire.events[0], AppEvent::ConsumerDeleted(_)));
    assert_eq!(
        matches!(wire.events.last(), Some(AppEvent::DeletionRejected(_))),
        is_rejected
    );
}
