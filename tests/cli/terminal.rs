//! The live progress in a terminal with 80 columns.

use std::io::Read as _;
use std::num::NonZero;

use portable_pty::{CommandBuilder, NativePtySystem, PtySize, PtySystem as _};
use vt100::Parser;

use crate::support::Lifeboat;

const COLUMNS: u16 = 80;
const LINES: u16 = 30;
/// The labels of the live status, from top to bottom.
const LABELS: [&str; 5] = [
    "    nodes ",
    "    ORDERS ",
    "    workload ",
    "    total ",
    "    fault ",
];

/// Runs the program in a terminal. Returns all screens that differ, and the last one.
fn capture(lifeboat: &Lifeboat, arguments: &[&str]) -> (Vec<Vec<String>>, Vec<String>) {
    let size = PtySize {
        rows: LINES,
        cols: COLUMNS,
        pixel_width: 0,
        pixel_height: 0,
    };
    let terminal = NativePtySystem::default().openpty(size).unwrap();
    let mut command = CommandBuilder::new(env!("CARGO_BIN_EXE_lifeboat"));
    command.args(arguments);
    command.cwd(lifeboat.home.path());
    command.env("TMPDIR", lifeboat.scratch.path());
    command.env("TERM", "xterm-256color");
    let mut child = terminal.slave.spawn_command(command).unwrap();
    drop(terminal.slave);
    let mut output = terminal.master.try_clone_reader().unwrap();
    let mut parser = Parser::new(nonzero(LINES), nonzero(COLUMNS), 0);
    let mut screens: Vec<Vec<String>> = Vec::new();
    let mut bytes = [0; 1 << 14];
    // Reading fails when the program has exited.
    while let Ok(read @ 1..) = output.read(&mut bytes) {
        parser.process(&bytes[..read]);
        let screen = lines(&parser);
        if screens.last() != Some(&screen) {
            screens.push(screen);
        }
    }
    assert!(child.wait().unwrap().success());
    let last = lines(&parser);
    (screens, last)
}

fn nonzero(number: u16) -> NonZero<u16> {
    NonZero::new(number).unwrap()
}

fn lines(parser: &Parser) -> Vec<String> {
    let rows = parser.screen().rows(0, COLUMNS);
    rows.map(|row| row.trim_end().to_owned()).collect()
}

#[test]
#[ignore = "slow"]
fn live_status_is_drawn_once_and_replaced_by_the_steps_and_the_result() {
    let lifeboat = Lifeboat::new();
    let (screens, last) = capture(&lifeboat, &["drill", "run", "r3-follower-replaced"]);
    let mut complete = 0;
    for screen in &screens {
        for label in LABELS {
            let found = screen.iter().filter(|line| line.starts_with(label));
            assert!(found.count() <= 1, "drawn twice:\n{}", screen.join("\n"));
        }
        let first = screen.iter().position(|line| line.starts_with(LABELS[0]));
        if let Some(first) = first
            && let Some(lines) = screen.get(first..first + LABELS.len())
            && lines
                .iter()
                .zip(LABELS)
                .all(|(line, label)| line.starts_with(label))
        {
            complete += 1;
            let title = &screen[first - 1];
            assert!(
                title.contains("r3-follower-replaced"),
                "{}",
                screen.join("\n")
            );
        }
    }
    assert!(
        complete > 10,
        "complete on {complete} of {} screens",
        screens.len()
    );
    let last = last.join("\n");
    assert!(last.contains("✓ r3-follower-replaced"), "{last}");
    assert!(
        last.contains("The drill r3-follower-replaced passed"),
        "{last}"
    );
    assert!(!LABELS.iter().any(|label| last.contains(label)), "{last}");
    assert!(
        last.lines().any(|line| line.ends_with("recovery")),
        "{last}"
    );
}

#[test]
fn the_list_of_drills_wraps_below_each_name() {
    let (_, last) = capture(
        &Lifeboat::new(),
        &["drill", "list", "r1-restored-from-backup"],
    );
    assert_eq!(last[0], "r1-restored-from-backup");
    let details = Vec::from_iter(last[1..].iter().filter(|line| !line.is_empty()));
    assert!(
        details.len() > 2 && details.iter().all(|line| line.starts_with("    ")),
        "{last:#?}"
    );
}
