//! Lets a server check a configuration file, with `nats-server -t`.
//!
//! The server never gets the file itself: while it checks one, it reads certificates and creates the directory of a
//! resolver.

use std::process::Stdio;
use std::time::Duration;

use crate::binary::{ServerBinary, ServerSource};
use crate::error::{Error, Result, io_error};
use crate::server_config::{
    ConfigError, ExpectedType, Key, Kind, Origin, ServerConfig, is_plain, write_lines,
};
use crate::temp_dir::{TempDir, temp_dir, write_private};

const FILE: &str = "lifeboat-check.conf";
/// How long a check may take. It usually takes some milliseconds.
const TIMEOUT: Duration = Duration::from_secs(60);
/// Parts of the lines that are no errors. `-t` fails after a warning, but a server starts nevertheless.
const NO_ERRORS: [&str; 4] = [
    ".conf is valid",
    ": invalid use of field ",
    "' will reset to ",
    "config has no values",
];
const MAX_ERRORS: usize = 20;

impl ServerConfig {
    /// Lets a server check the settings that it would get, and the keys that the harness does not know. It contacts
    /// nothing, and needs no certificates or credentials.
    ///
    /// # Errors
    /// [`Error::Config`] with the messages of the server.
    pub async fn check(&self, server: &ServerBinary) -> Result<()> {
        let all = self.settings.all.iter();
        let all = all.filter(|(key, _)| key.iter().all(|name| is_plain(name)));
        let checked: Vec<_> = all
            .filter_map(|(key, setting)| match &setting.kind {
                Kind::Used(value) | Kind::Checked(value) => Some((key, value.as_str(), setting)),
                Kind::Unknown => Some((key, "{}", setting)),
                Kind::Missing(_) | Kind::Replaced | Kind::NotUsed => None,
            })
            .collect();
        let lines = write_lines(checked.iter().map(|(key, value, _)| (&key[..], *value)));
        let text: Vec<_> = lines.iter().map(|(line, _)| line.as_str()).collect();
        let output = run_check(server, text.join("\n")).await?;
        let mut errors = Vec::new();
        for message in output.lines().filter(|line| is_error(line)) {
            let located = split_position(message).and_then(|(line, reason)| {
                let (_, index) = lines.get(line.checked_sub(1)?)?;
                let reported = checked.get((*index)?)?;
                let mut all = checked.iter();
                let hidden =
                    all.find(|(key, value, _)| is_hidden_cause(key, value, reported.0, reason));
                Some((hidden.unwrap_or(reported), reason))
            });
            match located {
                // The server knows the key, and got a placeholder as its value.
                Some(((_, _, setting), reason))
                    if setting.kind == Kind::Unknown
                        && !reason.to_lowercase().contains("unknown field") => {}
                Some(((key, value, setting), reason)) => {
                    let reason = explain(key, value, reason);
                    let Origin { file, line } = &setting.origin;
                    let text = format!("{}: `{}`: {reason}", setting.origin, key.join("."));
                    errors.push((Some((file, line)), text));
                }
                None => errors.push((None, format!("{}: {message}", self.path().display()))),
            }
        }
        if errors.is_empty() {
            return Ok(());
        }
        errors.sort();
        let errors = errors.into_iter().take(MAX_ERRORS).map(|(_, text)| text);
        let errors = Vec::from_iter(errors).join("\n");
        let message = format!("{server} rejects the configuration:\n{errors}");
        Err(ConfigError::new(message).into())
    }
}

impl ConfigError {
    /// Adds the message of a server to a syntax error. Other errors stay as they are.
    pub async fn with_message_of(mut self, server: &ServerBinary) -> Self {
        if let Some(outline) = self.outline.take()
            && let Ok(output) = run_check(server, outline).await
            && let Some(start) = output.find("Parse error")
        {
            // The outline has these in place of the letters and digits of the file.
            let theirs = output[start..].replace("'z'", "'…'").replace("'0'", "'…'");
            self.message = format!("{}\n{server}: {}", self.message, theirs.trim_end());
        }
        self
    }
}

fn explain(key: &Key, value: &str, reason: &str) -> String {
    match ExpectedType::in_message(reason).zip(key.last()) {
        Some((expected, name)) => expected.advise(name, value),
        None => reason.to_owned(),
    }
}

/// The server reports a quoted number in `jetstream.limits` at another line of `jetstream`.
fn is_hidden_cause(key: &Key, value: &str, reported: &Key, reason: &str) -> bool {
    let [block, inner, .., name] = key.as_slice() else {
        return false;
    };
    let is_count = block == "jetstream" && inner == "limits" && name.contains("max_");
    is_count
        && value.starts_with('"')
        && reported.first() == Some(block)
        && ExpectedType::in_message(reason) == Some(ExpectedType::Number)
}

fn is_error(line: &str) -> bool {
    !line.trim().is_empty() && !NO_ERRORS.iter().any(|part| line.contains(part))
}

/// Splits `FILE:LINE:COLUMN: reason`.
fn split_position(message: &str) -> Option<(usize, &str)> {
    let (position, reason) = message.split_once(FILE)?.1.split_once(": ")?;
    Some((position.split(':').nth(1)?.parse().ok()?, reason))
}

/// Returns what a server prints about a configuration.
async fn run_check(server: &ServerBinary, text: String) -> Result<String> {
    if server.source == ServerSource::Image {
        #[cfg(feature = "containers")]
        return crate::runtime::container::check_config(server, FILE, text).await;
    }
    let directory = TempDir::create(&temp_dir())?;
    let what = || format!("running {} -t", server.path.display());
    write_private(&directory.path().join(FILE), &text).map_err(io_error(what()))?;
    let output = tokio::process::Command::new(&server.path)
        .args(["-t", "--config", FILE])
        .current_dir(directory.path())
        .env_clear()
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let output = tokio::time::timeout(TIMEOUT, output).await;
    let output = output.map_err(|_| Error::Timeout {
        what: format!("{server} to check the configuration"),
        waited: TIMEOUT,
        last_seen: String::from("it still runs"),
    })?;
    let output = output.map_err(io_error(what()))?;
    if output.status.code().is_none() {
        return Err(io_error(what())(std::io::Error::other(
            output.status.to_string(),
        )));
    }
    Ok(String::from_utf8_lossy(&output.stderr).into_owned())
}
