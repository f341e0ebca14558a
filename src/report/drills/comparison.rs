//! Formats the comparison of two server versions as text and in Markdown.

use super::markdown::escape;
use lifeboat_lab::internal::matrix::{Comparison, Table, Trend};

/// Counts the drills of each trend, in one line.
pub(crate) fn comparison_counts(comparison: &Comparison) -> String {
    let trends = Trend::ALL.into_iter().filter_map(|(trend, name)| {
        let drills = comparison.with(trend).len();
        (drills > 0 || trend != Trend::Faster).then(|| format!("{drills} {name}"))
    });
    let mut counts: Vec<_> = trends.collect();
    counts.push(format!("{} unchanged", comparison.unchanged));
    if !comparison.not_compared.is_empty() {
        counts.push(format!("{} not compared", comparison.not_compared.len()));
    }
    counts.join(", ")
}

/// Returns the paragraphs that lead a matrix of two versions.
pub(super) fn comparison_text(table: &Table) -> Vec<String> {
    paragraphs(table, str::to_owned, |name, lines| {
        format!("{name}:\n  {}", lines.join("\n  "))
    })
}

/// The same in Markdown.
pub(super) fn comparison_markdown(table: &Table) -> Vec<String> {
    let title = |text: &str| format!("**{}**", escape(text));
    paragraphs(table, title, |name, lines| {
        let lines: Vec<_> = lines.iter().map(|line| escape(line)).collect();
        format!("{name}:\n\n- {}", lines.join("\n- "))
    })
}

fn paragraphs(
    table: &Table,
    title: fn(&str) -> String,
    list: fn(&str, &[String]) -> String,
) -> Vec<String> {
    let [comparison] = &Comparison::all(table)[..] else {
        return Vec::new();
    };
    let (old, new) = (&comparison.old, &comparison.new);
    let counts = comparison_counts(comparison);
    let mut parts = vec![title(&format!("{new} compared with {old}: {counts}"))];
    for (trend, name) in Trend::ALL {
        let drills = comparison.with(trend).into_iter();
        let lines = drills.map(|drill| format!("{}: {}", drill.scenario, drill.detail));
        let lines: Vec<_> = lines.collect();
        if !lines.is_empty() {
            parts.push(list(name, &lines));
        }
    }
    if !comparison.not_compared.is_empty() {
        parts.push(list("not compared", &comparison.not_compared));
    }
    parts
}
