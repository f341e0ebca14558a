//! The findings of a run, and the command that has caused them.

use lifeboat_drill::internal::summary::finding_label;
use maud::{Html, html};

use super::format::{pluralize, result_class};
use crate::checker::{Finding, FindingKind, RunbookFailure};

/// The longest text of a finding, in characters. Some findings name every message.
const MAX_FINDING: usize = 1200;

/// Renders all findings, worst first, each with the meaning of its kind.
pub(super) fn section(findings: &[Finding]) -> Html {
    html! {
        section id="findings" {
            h2 { "Findings" }
            @if findings.is_empty() {
                p { "None. Every expectation was met." }
            } @else {
                ul .findings { @for finding in findings {
                    li class=(result_class(finding.result)) {
                        (card(finding))
                        // These notes have many reasons, and each says its own.
                        @if finding.kind != FindingKind::OutOfScope { p .muted { (with_code(finding.kind.meaning())) } }
                    }
                } }
            }
        }
    }
}

pub(super) fn cause(cause: &RunbookFailure) -> Html {
    html! {
        section id="cause" {
            h2 { "Cause" }
            ul .findings { li .fail {
                p .detail { b { "Step " (cause.step) " " (with_code(&cause.summary)) } }
                @for reason in &cause.reasons { p .detail { (with_code(reason)) } }
                pre { "$ " (cause.command) @for line in &cause.last_lines { "\n" (line) } }
                p .muted { "The whole output is in " code { (cause.log) } "." }
            } }
        }
    }
}

/// The meanings of the kinds are left out, because they suggest other causes.
pub(super) fn consequences(findings: &[Finding]) -> Html {
    html! {
        section id="findings" {
            h2 { "Consequences" }
            details {
                summary { (pluralize(findings.len(), "finding")) }
                ul .findings { @for finding in findings { li class=(result_class(finding.result)) { (card(finding)) } } }
            }
        }
    }
}

fn card(finding: &Finding) -> Html {
    html! {
        p .kind { b { (finding.kind.id()) } " " span .muted { (finding_label(finding.result)) } }
        p .detail { (with_code(&finding.text.chars().take(MAX_FINDING).collect::<String>())) }
    }
}

/// Renders the parts between backticks as code.
pub(super) fn with_code(text: &str) -> Html {
    html! {
        @for (part, is_code) in text.split('`').zip([false, true].into_iter().cycle()) {
            @if is_code { code { (part) } } @else { (part) }
        }
    }
}
