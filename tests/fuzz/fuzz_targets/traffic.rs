//! Reads arbitrary bytes as the connection of an application. How they are split must not change its events.

#![no_main]

use libfuzzer_sys::fuzz_target;

use lifeboat_check::{history, model};

// The reader is private, and needs none of the program's large dependencies.
#[expect(
    dead_code,
    unused_imports,
    reason = "only a drill searches messages for IDs"
)]
#[path = "../../../crates/drill/src/traffic/mod.rs"]
mod traffic;

use history::AppEvent;
use traffic::{Requests, Session};

/// A zero byte changes the direction.
fn read(bytes: &[u8], piece: usize) -> Vec<String> {
    let (mut session, mut requests, mut events) = (Session::default(), Requests::default(), vec![]);
    let sink = &mut |event: AppEvent| events.push(format!("{event:?}"));
    for (turn, bytes) in bytes.split(|byte| *byte == 0).enumerate() {
        for bytes in bytes.chunks(piece) {
            match turn % 2 {
                0 => session.send(turn as u64, bytes, &mut requests, sink),
                _ => session.receive(bytes, &mut requests, sink),
            }
        }
    }
    session.close(sink);
    let open = requests.open_publishes().count();
    requests.give_up_until(u64::MAX, sink);
    events.push(format!("{open} publishes were open"));
    // Requests of one moment are given up in any order.
    events.sort();
    events
}

fuzz_target!(|bytes: &[u8]| {
    assert_eq!(read(bytes, usize::MAX), read(bytes, 1 + bytes.len() % 7));
});
