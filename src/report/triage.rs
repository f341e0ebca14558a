//! Formats a triage: what has happened, what is at stake, and what to do.

use super::audit_text::{abridge, meta_group_line, unchecked_lines};
use super::layout::Detail;
use lifeboat_model::internal::accident::tell;
use lifeboat_model::internal::list_names;
use lifeboat_triage::internal::{Case, Condition, Step, StreamTriage, Triage, Verdict};

/// The most lines for the streams of one case. The last line then has all further streams.
const MAX_LINES: usize = 6;

pub(crate) fn triage_text(triage: &Triage, detail: Detail) -> String {
    let situation = situation_text(triage, detail);
    if triage.steps.is_empty() {
        return situation;
    }
    format!("{situation}\n\n{}", step_lines(&triage.steps).join("\n"))
}

/// Formats a triage without its steps.
pub(crate) fn situation_text(triage: &Triage, detail: Detail) -> String {
    let cases = triage
        .streams
        .chunk_by(|stream, next| stream.case == next.case);
    let mut streams: Vec<_> = cases.flat_map(case_lines).collect();
    streams.extend(unchecked_lines(&triage.unchecked, detail));
    let sections = [head_lines(triage), streams];
    let sections = sections.iter().filter(|lines| !lines.is_empty());
    Vec::from_iter(sections.map(|lines| lines.join("\n"))).join("\n\n")
}

/// Formats a triage that has found nothing to do.
pub(crate) fn brief_triage_text(triage: &Triage) -> String {
    let mut lines = vec![triage.summary.clone()];
    if triage.verdict == Verdict::Healthy {
        lines.extend(abridge(&triage.unchecked, Vec::new()));
    } else {
        lines.extend(unchecked_lines(&triage.unchecked, Detail::Brief));
    }
    lines.join("\n")
}

fn head_lines(triage: &Triage) -> Vec<String> {
    let nodes: Vec<_> = triage
        .nodes
        .iter()
        .map(|(name, state)| format!("{name} {state}"))
        .collect();
    let mut lines = tell(&triage.accidents);
    lines.push(triage.summary.clone());
    lines.push(format!("servers: {}", nodes.join(", ")));
    if let Some(group) = triage.meta_group {
        let leader = triage.meta_leader.as_deref().unwrap_or("no server");
        lines.push(format!("{}; {leader} leads", meta_group_line(group)));
    }
    lines
}

/// Streams with the same case and the same reason share a line.
fn case_lines(streams: &[StreamTriage]) -> Vec<String> {
    let mut reasons = Vec::<(String, Vec<&StreamTriage>)>::new();
    let mut further = Vec::new();
    for stream in streams {
        let reason = reason_of(stream);
        if let Some((_, alike)) = reasons.iter_mut().find(|(known, _)| *known == reason) {
            alike.push(stream);
        } else if reasons.len() + 1 < MAX_LINES {
            reasons.push((reason, vec![stream]));
        } else {
            further.push(stream);
        }
    }
    match further[..] {
        [] => {}
        [only] => reasons.push((reason_of(only), further)),
        _ => reasons.push((String::from(": --json has the reason for each"), further)),
    }
    let lines = reasons.iter().map(|(reason, alike)| {
        format!(
            "{:13} {}{reason}",
            case_text(alike[0]),
            list_names(alike.iter().map(|stream| stream.label()))
        )
    });
    lines.collect()
}

fn case_text(stream: &StreamTriage) -> String {
    if stream.needs_choice {
        String::from("needs-choice")
    } else {
        stream.case.to_string()
    }
}

fn reason_of(stream: &StreamTriage) -> String {
    let missing: Vec<_> = stream.missing.iter().map(Condition::to_string).collect();
    if stream.case == Case::Healthy {
        String::new()
    } else if stream.case == Case::Unknown || missing.is_empty() {
        format!(": {}", stream.detail)
    } else {
        format!(": {}; missing: {}", stream.detail, missing.join(", "))
    }
}

/// Formats a step and its command, without its answers.
pub(crate) fn step_text(step: &Step) -> String {
    let warning = if step.destructive {
        "DESTRUCTIVE: "
    } else {
        ""
    };
    let command = step
        .command
        .iter()
        .map(|command| format!("\n     {command}"));
    format!("{warning}{}{}", step.text, String::from_iter(command))
}

fn step_lines(steps: &[Step]) -> Vec<String> {
    let mut lines = Vec::new();
    for (step, number) in steps.iter().zip(1..) {
        lines.extend(
            format!("{number}. {}", step_text(step))
                .lines()
                .map(str::to_owned),
        );
        for answer in &step.answers {
            lines.push(format!("   {}:", answer.text));
            lines.extend(
                step_lines(&answer.steps)
                    .iter()
                    .map(|line| format!("     {line}")),
            );
        }
    }
    lines
}
