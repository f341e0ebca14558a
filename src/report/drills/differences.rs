//! Words the differences between the answers of two servers.

use std::path::Path;

use lifeboat_client::internal::quote;
use lifeboat_compare::{Answer, Comparison, Difference, Rank, Request, Side, Step, Tally};
use lifeboat_model::internal::count;
use serde_json::{Value, json};

use lifeboat_drill::internal::model::quote_path;

const FEW_SEQUENCES: u64 = 500;
const CUT_SHORT: &str = "The time limit has ended the shrinking, so fewer steps may suffice.";

pub(crate) fn headline(tally: Tally, differences: usize) -> String {
    format!(
        "{}, {}",
        count(tally.sequences, "sequence"),
        count(differences as u64, "difference")
    )
}

pub(crate) fn text(comparison: &Comparison, sides: &[Side; 2]) -> String {
    let mut lines = vec![headline(comparison.tally, comparison.differences.len())];
    for (difference, number) in comparison.differences.iter().zip(1..) {
        lines.push(format!("\n{number}. {}", title(difference)));
        lines.extend(
            operations(difference)
                .iter()
                .map(|operation| format!("     {operation}")),
        );
        lines.extend(answers(difference).map(|answer| format!("   {answer}")));
        if difference.is_cut_short {
            lines.push(format!("   {CUT_SHORT}"));
        }
    }
    if comparison.differences.is_empty() && !comparison.steps.is_empty() {
        lines.push(String::new());
        lines.extend(
            comparison
                .steps
                .iter()
                .flat_map(|step| transcript(step, sides)),
        );
    }

    lines.extend(
        caveats(comparison)
            .iter()
            .map(|caveat| format!("\n{caveat}")),
    );

    if !comparison.intended.is_empty() {
        lines.push(String::from(match comparison.steps.is_empty() {
            true => "\nIntended, and so not compared:",
            false => "\nThese intended differences can apply:",
        }));
        lines.extend(
            comparison
                .intended
                .iter()
                .map(|reason| format!("  {reason}")),
        );
    }
    lines.join("\n")
}

/// Returns the reasons to trust the result less.
fn caveats(comparison: &Comparison) -> Vec<String> {
    let Tally {
        sequences,
        unrepeatable,
        failed,
    } = comparison.tally;
    let mut caveats = Vec::new();
    if unrepeatable > 0 {
        caveats.push(format!(
            "In {}, the answers differed, but not again when repeated.",
            count(unrepeatable, "sequence")
        ));
    }
    if failed > 0 {
        caveats.push(format!(
            "In {}, both sides stopped responding.",
            count(failed, "sequence")
        ));
    }
    if let Some(step) = comparison
        .futile_step()
        .filter(|_| comparison.differences.is_empty())
    {
        caveats.push(format!(
            "The result is unknown, because this step had no effect on either side: {}",
            step.operation
        ));
    }
    if let Some(error) = &comparison.stopped_by {
        caveats.push(format!("The search ended early: {error}"));
    }
    if comparison.steps.is_empty() && sequences < FEW_SEQUENCES {
        caveats.push(format!("Fewer than {FEW_SEQUENCES} sequences can miss even frequent differences. Raise --time-limit."));
    }
    caveats
}

/// Returns an operation with the answer of both sides, or with that of each side if they disagree.
fn transcript(step: &Step, sides: &[Side; 2]) -> Vec<String> {
    let [left, right] = &step.answers;
    let differing = left.differing_facts(right);
    if differing.is_empty() {
        return vec![format!("  {}: {}", step.operation, summary(left))];
    }

    let lines = sides.iter().zip(&step.answers).map(|(side, answer)| {
        let facts = differing.iter().map(|fact| {
            format!(
                "{fact} {}",
                answer
                    .facts
                    .get(*fact)
                    .map_or_else(|| String::from("none"), Value::to_string)
            )
        });
        format!(
            "    {}: {}",
            side.name,
            with_remark(Vec::from_iter(facts).join(", "), &answer.remark)
        )
    });
    [format!("  {}", step.operation)]
        .into_iter()
        .chain(lines)
        .collect()
}

fn summary(answer: &Answer) -> String {
    match (answer.error(), answer.sequences()) {
        (Some(error), _) => rejection(error, &answer.remark),
        (None, Some(sequences)) => with_remark(sequences.to_string(), &answer.remark),
        (None, None) => String::from("ok"),
    }
}

fn rejection(error: &Value, remark: &str) -> String {
    match error {
        Value::String(status) => with_remark(status.clone(), remark),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Array(_) | Value::Object(_) => {
            with_remark(format!("error {error}"), remark)
        }
    }
}

fn with_remark(text: String, remark: &str) -> String {
    match remark.is_empty() {
        true => text,
        false => format!("{text}, {remark}"),
    }
}

pub(crate) fn json(comparison: &Comparison, sides: &[Side; 2], seed: u64) -> Value {
    let mut document = json!(comparison);
    document["format"] = json!(Difference::FORMAT);
    document["sides"] = json!(sides);
    document["seed"] = json!(seed);
    document
}

fn title(difference: &Difference) -> String {
    let (operation, fact) = difference
        .mismatch
        .answer
        .split_once('.')
        .unwrap_or_default();
    let subject = match (difference.mismatch.rank, operation) {
        (Rank::Messages, "read_all") => String::from("Stored messages differ"),
        (Rank::Messages, "fetch") => String::from("Delivered messages differ"),
        (Rank::Messages, "get" | "direct_get") => String::from("A read returns other messages"),
        (Rank::Messages, _) => String::from("A publish gets another sequence"),
        (Rank::Errors, _) => format!("The outcome of {operation} differs"),
        (Rank::Counters, _) => format!("{fact} of {operation} differs"),
    };
    match &difference.changed_in {
        Some(release) => format!("{subject}; changed in {release}"),
        None => subject,
    }
}

fn operations(difference: &Difference) -> Vec<String> {
    let runs = difference
        .operations
        .chunk_by(PartialEq::eq)
        .map(|run| match run.len() {
            1 => run[0].to_string(),
            times => format!("{} ({times} times)", run[0]),
        });
    runs.collect()
}

fn answers(difference: &Difference) -> [String; 2] {
    let mismatch = &difference.mismatch;
    [0, 1].map(|side| {
        let answer = match (mismatch.rank, &mismatch.values[side]) {
            (Rank::Errors, Value::Null) => String::from("success"),
            (Rank::Errors, error) => rejection(error, &mismatch.remarks[side]),
            (Rank::Messages | Rank::Counters, Value::Null) => String::from("none"),
            (Rank::Messages | Rank::Counters, value) => {
                with_remark(value.to_string(), &mismatch.remarks[side])
            }
        };
        format!("{}: {answer}", difference.sides[side].name)
    })
}

/// The command names the sides, because a file may not choose a binary.
pub(crate) fn replay_command(difference: &Difference, file: &Path) -> String {
    let [left, right] = difference.sides.each_ref().map(|side| quote(&side.name));
    format!(
        "lifeboat servers compare --replay {} {left} {right}",
        quote_path(file)
    )
}

/// Returns Markdown with the requests as commands of the `nats` CLI.
pub(crate) fn bug_report(difference: &Difference) -> String {
    let mut commands = Vec::new();
    for (operation, requests) in difference.operations.iter().zip(&difference.requests) {
        commands.push(format!(
            "# {}",
            operation.to_string().replace(char::is_control, " ")
        ));
        commands.extend(requests.iter().map(command));
        commands.extend(
            operation
                .manual_part(requests)
                .map(|text| format!("# {text}")),
        );
    }

    let [left, right] = answers(difference);
    let mut setups = difference
        .sides
        .each_ref()
        .map(|side| format!("- `{}` is {}, {}.", side.name, side.server, side.conditions))
        .join("\n");
    if difference.is_cut_short {
        setups.extend(["\n\n", CUT_SHORT]);
    }
    format!(
        "# {}\n\n{setups}\n\nSend these requests to an account without streams:\n\n```sh\n{}\n```\n\nThe last step shows the difference (`{}`):\n\n```text\n{left}\n{right}\n```\n",
        title(difference),
        commands.join("\n"),
        difference.mismatch.answer
    )
}

fn command(request: &Request) -> String {
    let mut words = vec![String::from("nats request")];
    if request.has_many_responses() {
        words.push(String::from("--replies 0"));
    }
    // The CLI would take `{{wildcard(1)}}` for a template of its own.
    let body = request.body.replace("{{", r"\u007b\u007b");
    let body = match body.starts_with(' ') {
        true => format!(
            "\"$(printf '%{}s' {})\"",
            body.len(),
            quote(body.trim_start())
        ),
        false => quote(&body).to_string(),
    };
    words.extend(
        request
            .headers
            .iter()
            .map(|header| format!("-H {}", quote(header))),
    );
    words.extend([
        String::from("--"),
        quote(&request.subject).to_string(),
        body,
    ]);
    words.join(" ")
}
