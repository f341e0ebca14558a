//! Terminal output. Data goes to standard output, everything else to standard error. No other code prints.

mod drill;
mod exploration;
mod live_status;
mod terminal_frame;
mod transfer;
mod verbose;
mod wrap;

use std::error::Error;
use std::io::{self, IsTerminal as _, Write as _};
use std::sync::atomic::{AtomicBool, Ordering};

use indicatif::ProgressDrawTarget;
use serde_json::{Value, json};

use crate::exit::Exit;
use crate::report::{Detail, printable};

pub(crate) use drill::DrillProgress;
pub(crate) use exploration::ExplorationProgress;
pub(crate) use terminal_frame::TerminalFrame;
pub(crate) use transfer::{AccountBars, TransferProgress};
pub(crate) use verbose::enable_verbose;
pub(crate) use wrap::{wrap_indented, wrap_prose, wrap_report};

/// Prints data to standard output.
///
/// # Errors
/// Returns write errors, because a result that was not written must not look like a success. Ignores closed
/// pipes.
pub(crate) fn print(text: &str) -> io::Result<()> {
    let mut stdout = io::stdout().lock();
    match writeln!(stdout, "{}", printable(text)).and_then(|()| stdout.flush()) {
        // Readers such as `head` stop early.
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
        result => result,
    }
}

/// Returns standard output with a large buffer, for binary or long data.
pub(crate) fn output() -> impl io::Write {
    io::BufWriter::with_capacity(1 << 16, io::stdout().lock())
}

/// Returns standard error, for the output of another process.
pub(crate) fn error_output() -> std::process::Stdio {
    io::stderr().into()
}

/// Whether standard output is a terminal, where data and progress would mix.
pub(crate) fn output_is_terminal() -> bool {
    io::stdout().is_terminal()
}

/// Whether standard error gets one JSON event per line.
static JSON_EVENTS: AtomicBool = AtomicBool::new(false);

/// Writes JSON events to standard error from now on, one per line.
pub(crate) fn enable_json_events() {
    JSON_EVENTS.store(true, Ordering::Relaxed);
}

fn json_events_enabled() -> bool {
    JSON_EVENTS.load(Ordering::Relaxed)
}

/// Writes a JSON event such as `{"event":"phase",…}`. Omits fields that are null.
fn event(name: &str, mut fields: Value) {
    use time::OffsetDateTime;
    use time::format_description::well_known::Rfc3339;
    let time = OffsetDateTime::now_utc().format(&Rfc3339);
    let mut line = json!({ "event": name, "time": time.unwrap_or_default() });
    if let (Some(line), Some(fields)) = (line.as_object_mut(), fields.as_object_mut()) {
        fields.retain(|_, value| !value.is_null());
        line.append(fields);
    }
    let _written = writeln!(io::stderr().lock(), "{line}");
}

/// Prints a status line to standard error, or a `note` event with `--json`.
pub(crate) fn status(text: &str) {
    if json_events_enabled() {
        return event("note", json!({ "text": text }));
    }
    // A closed standard error must not stop the command.
    let _written = writeln!(io::stderr().lock(), "{}", printable(text));
}

/// Prints an error with its causes, or an `error` event with the exit code with `--json`.
pub(crate) fn report_error(error: &dyn Error, exit: Exit) {
    report_error_with(error, exit, None);
}

/// Like [`report_error`], with the next step.
pub(crate) fn report_error_with(error: &dyn Error, exit: Exit, hint: Option<&str>) {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(source) = cause {
        let source_text = source.to_string();
        if !text.contains(&source_text) {
            text.push_str(": ");
            text.push_str(&source_text);
        }
        cause = source.source();
    }
    text.extend(hint.into_iter().flat_map(|hint| ["; ", hint]));
    if json_events_enabled() {
        return event("error", json!({ "text": text, "exit_code": exit as u8 }));
    }
    status(&format!("error: {text}"));
}

/// Whether a person can see questions, and answer them.
pub(crate) fn is_interactive() -> bool {
    io::stdin().is_terminal() && (output_is_terminal() || io::stderr().is_terminal())
}

/// Prints a question, and blocks until its answer. Returns nothing at the end of the input.
pub(crate) fn ask(question: &str) -> Option<String> {
    let text = format!("{} ", printable(question));
    let written = match io::stderr().is_terminal() {
        true => io::stderr().write_all(text.as_bytes()),
        false => io::stdout()
            .write_all(text.as_bytes())
            .and_then(|()| io::stdout().flush()),
    };
    let mut answer = String::new();
    let bytes = written
        .and_then(|()| io::stdin().read_line(&mut answer))
        .ok()?;
    (bytes > 0).then(|| answer.trim().to_owned())
}

/// With `--verbose`, reports have their routine notes.
pub(crate) fn detail() -> Detail {
    if tracing::enabled!(tracing::Level::DEBUG) {
        Detail::Full
    } else {
        Detail::Brief
    }
}

/// Whether progress can be drawn: standard error is a terminal that can move its cursor, and neither `--no-progress` nor
/// `--verbose` is set. With `TERM=dumb`, progress bars are hidden together with the lines that are printed through them.
pub(crate) fn can_draw(no_progress: bool) -> bool {
    !no_progress && detail() == Detail::Brief && !ProgressDrawTarget::stderr().is_hidden()
}

/// Returns the time of day in UTC, for log lines.
fn clock() -> String {
    use time::OffsetDateTime;
    use time::macros::format_description;
    OffsetDateTime::now_utc()
        .format(format_description!("[hour]:[minute]:[second]"))
        .unwrap_or_default()
}
