//! Extracts the interesting lines of a server log: the last ones, or the message of a panic.

/// Maximum number of log lines in an error.
const TAIL_LINES: usize = 15;
/// Part of the first line that a server logs.
const START_LINE: &str = "Starting nats-server";

/// Returns the last lines of a log.
///
/// If the last run of the server ended in a panic, returns the lines from the panic message on. The stack traces
/// of all goroutines follow that message, so that the last lines of the log would not show it.
pub(crate) fn tail(log: &[u8]) -> String {
    let log = String::from_utf8_lossy(log);
    let lines: Vec<_> = log.lines().collect();
    let last_start = lines.iter().rposition(|line| line.contains(START_LINE));
    let last_panic = lines.iter().rposition(|line| is_panic(line));
    let begin = last_panic
        .filter(|panic| last_start.is_none_or(|start| start < *panic))
        .unwrap_or(lines.len().saturating_sub(TAIL_LINES));
    let lines = lines[begin..].iter().take(TAIL_LINES);
    lines.copied().collect::<Vec<_>>().join("\n")
}

/// Returns the panic message that a text from [`tail`] starts with, if the last run ended in a panic.
pub(crate) fn panic_message(log_tail: &str) -> Option<&str> {
    // The text may also start with the panic of an earlier run.
    let first = log_tail.lines().next();
    first.filter(|line| is_panic(line) && !log_tail.contains(START_LINE))
}

/// Whether the Go runtime reports in this line that it aborts the process. A lack of memory or threads does not
/// count: that is a problem of the machine, not of the server.
pub(crate) fn is_panic(line: &str) -> bool {
    let lacks_resources = line.contains("out of memory") || line.contains("newosproc");
    line.starts_with("panic: ") || (line.starts_with("fatal error: ") && !lacks_resources)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tail_starts_with_the_panic_message_of_the_last_run() {
        let traces = "goroutine 7 [running]:\n\tserver/filestore.go:6678\n".repeat(40);
        let start = "[1] 2026/01/01 00:00:00.000000 [INF] Starting nats-server\n";
        let log = format!("{start}[1] listening\npanic: out of range\n\n{traces}");
        let text = tail(log.as_bytes());
        assert!(text.starts_with("panic: out of range\n"), "{text}");
        assert_eq!(text.lines().count(), TAIL_LINES);
        assert_eq!(panic_message(&text), Some("panic: out of range"));
        assert_eq!(panic_message("fatal error: runtime: out of memory"), None);
        // The server was started again, and exited for another reason.
        let log = format!("{log}{start}[1] [FTL] no space left\n");
        let text = tail(log.as_bytes());
        assert!(
            !text.contains("panic") && text.ends_with("no space left"),
            "{text}"
        );
        let log = format!("panic: out of range\n{start}[1] [FTL] no space left");
        assert_eq!(panic_message(&tail(log.as_bytes())), None);
    }
}
