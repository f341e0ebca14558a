//! Formats a triage: what is wrong, and what to do.

use super::audit::{meta_group_line, unchecked_line};
use lifeboat_archive::model::count;
use lifeboat_engine::triage::{Case, Condition, StreamTriage, Triage, Verdict};

/// The most healthy streams that are listed. They must not push the others off the screen.
const MAX_HEALTHY: usize = 20;

pub(crate) fn triage_text(triage: &Triage) -> String {
    let nodes = Vec::from_iter(
        triage
            .nodes
            .iter()
            .map(|(name, state)| format!("{name} {state}")),
    );
    let mut lines = vec![format!("servers: {}", nodes.join(", "))];
    let leader = triage.meta_leader.as_deref().unwrap_or("no server");
    lines.extend(
        triage
            .meta_group
            .map(|group| format!("{}; {leader} leads", meta_group_line(group))),
    );
    let (healthy, others): (Vec<_>, Vec<_>) = triage
        .streams
        .iter()
        .partition(|one| one.case == Case::Healthy);
    lines.push(String::new());
    lines.extend(others.into_iter().map(stream_line));
    match healthy.len() {
        ..=MAX_HEALTHY => lines.extend(healthy.into_iter().map(stream_line)),
        streams => lines.push(format!("{streams} streams are healthy; --json lists them")),
    }
    lines.extend(triage.unchecked.iter().map(unchecked_line));
    lines.push(String::new());
    if triage.verdict == Verdict::Healthy {
        lines.push(format!(
            "the system is healthy: {}, nothing to do",
            count(triage.streams.len() as u64, "stream")
        ));
    }
    for (step, number) in triage.steps.iter().zip(1..) {
        lines.push(format!(
            "{number}. {}{}",
            if step.destructive {
                "DESTRUCTIVE: "
            } else {
                ""
            },
            step.text
        ));
        lines.extend(step.command.iter().map(|command| format!("     {command}")));
    }
    lines.join("\n")
}

fn stream_line(
    StreamTriage {
        account,
        stream,
        case,
        detail,
        missing,
        ..
    }: &StreamTriage,
) -> String {
    let mut line = format!("{:13} {account}/{stream}: {detail}", case.to_string());
    if !missing.is_empty() {
        let label = if *case == Case::Unknown {
            "; missing for a replacement: "
        } else {
            "; missing: "
        };
        line.extend([
            label,
            &Vec::from_iter(missing.iter().map(Condition::to_string)).join(", "),
        ]);
    }
    line
}
