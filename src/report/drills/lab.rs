//! Formats the status of a lab as text.

use std::time::Duration;

use super::cluster::{align_lines, cluster_lines, workload_lines};
use crate::drill::StepStatus;
use lifeboat_check::history::StepResult;
use lifeboat_drill::internal::model::{quote, quote_path};
use lifeboat_lab::internal::lab::{LabStatus, StreamStatus, context_name};

/// The number of steps that are shown. Earlier ones are counted.
const MAX_STEPS: usize = 6;

/// Formats the status of a lab.
pub(crate) fn lab_text(status: &LabStatus) -> String {
    let uptime = Duration::try_from_secs_f64(status.up_seconds).unwrap_or_default();
    let mut lines = vec![format!(
        "lab `{}` · nats-server {} · {} · up for {}",
        status.name,
        status.server,
        status.runtime,
        humantime::format_duration(Duration::from_secs(uptime.as_secs()))
    )];
    let mut rows = cluster_lines(&status.seen);
    if !status.streams.is_empty() {
        rows.extend(workload_lines(&status.load));
        let missing: Vec<_> = status.streams.iter().map(missing_messages).collect();
        rows.push(("missing", missing.join(", ")));
    }
    if let Some(fault) = &status.fault {
        let seconds = fault.seconds_ago;
        let text = format!("{} on {}, {seconds:.1} s ago", fault.what, fault.node);
        rows.push(("fault", text));
    }
    lines.extend(align_lines(&rows, "  "));
    let hidden = status.steps.len().saturating_sub(MAX_STEPS);
    if hidden > 0 {
        lines.push(format!("  … {hidden} earlier steps"));
    }
    lines.extend(status.steps.iter().skip(hidden).map(step_line));
    if let Some(next) = status.planned.first() {
        lines.push(format!("  next: {}", without_line_breaks(next)));
    }
    lines.join("\n")
}

/// Formats the status of a new lab, with its addresses, credentials and first commands.
pub(crate) fn lab_welcome(status: &LabStatus) -> String {
    let name = if status.name == "lab" {
        String::new()
    } else {
        format!(" --name {}", status.name)
    };
    let access = &status.access;
    let urls = access.urls.join(",");
    let context = &context_name(&status.name);
    // Variables such as NATS_URL take precedence over a context, and may point to production.
    let nats = |context: &str| {
        let (home, context) = (quote_path(&status.nats_config_home), quote(context));
        format!(
            r#"env -i PATH="$PATH" HOME="$HOME" XDG_CONFIG_HOME={home} nats --context {context}"#
        )
    };
    let recording = match access.recorded {
        true => "recorded",
        false => "not recorded, because the lab has several accounts",
    };
    let mut lines = vec![lab_text(status)];
    lines.extend(status.streams.iter().map(subjects_line));
    lines.extend([
        format!("  clients   {urls} ({recording})"),
        format!("  login     {} / {}", access.user, access.password),
        format!("  system    {} / {}", access.system_user, access.system_password),
        format!("  nats CLI  {} stream ls", nats(context)),
        format!("            {} server ls", nats(&status.nats_system_context)),
        format!("  artifacts {}", status.artifacts.display()),
        format!(
            "Try: lifeboat lab status --watch{name}, lifeboat lab kill n1{name}, lifeboat lab down{name}"
        ),
    ]);
    lines.join("\n")
}

fn subjects_line(stream: &StreamStatus) -> String {
    format!(
        "  subjects  {} to {}",
        stream.subjects.join(" "),
        stream.stream
    )
}

fn missing_messages(stream: &StreamStatus) -> String {
    let name = &stream.stream;
    match stream.missing {
        None => format!("unknown for {name}"),
        Some(0) => format!("none of {name}"),
        Some(count) => format!("at least {count} of {name}"),
    }
}

fn step_line(step: &StepStatus) -> String {
    let (mark, reason) = match &step.result {
        None => ("…", None),
        Some(StepResult::Done) => ("✓", None),
        Some(StepResult::Failed { reason }) => ("✗", Some(reason)),
        Some(StepResult::NotRun { reason } | StepResult::Withdrawn { reason }) => {
            ("?", Some(reason))
        }
    };
    let reason = reason.map_or_else(String::new, |reason| format!(": {reason}"));
    format!("  {mark} {}{reason}", without_line_breaks(&step.text))
}

fn without_line_breaks(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
