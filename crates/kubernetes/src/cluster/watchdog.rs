//! A shell that runs a command when this program ends, in whatever way.

use std::io::{self, Write as _};
use std::os::unix::process::CommandExt as _;
use std::process::{Child, Command, Stdio};

use serde_json::Value;

/// Its first line is the input of the command, which runs when there is nothing more to read.
const SCRIPT: &str =
    r#"trap '' HUP INT TERM; read -r input || exit; read -r line; printf %s "$input" | "$@""#;

/// Dropping it runs the command, and waits for that.
#[derive(Debug)]
pub(super) struct Watchdog(Child);

impl Watchdog {
    /// The command needs a time limit of its own.
    pub(super) fn start(command: &Command) -> io::Result<Self> {
        let variables = (command.get_envs()).filter_map(|(name, value)| Some((name, value?)));
        Command::new("/bin/sh")
            .args(["-c", SCRIPT, "lifeboat-watchdog"])
            .arg(command.get_program())
            .args(command.get_args())
            .envs(variables)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            // Signals of the terminal do not reach it there.
            .process_group(0)
            .spawn()
            .map(Self)
    }

    /// Until it has the input of its command, it runs nothing.
    pub(super) fn arm(&mut self, input: &Value) {
        if let Some(pipe) = &mut self.0.stdin {
            // It fails only if something has killed the shell.
            let _written = pipe.write_all(format!("{input}\n").as_bytes());
        }
    }

    pub(super) fn dismiss(&mut self) {
        let _killed = self.0.kill();
    }
}

impl Drop for Watchdog {
    fn drop(&mut self) {
        // This closes its input first.
        let _ended = self.0.wait();
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn only_an_armed_watchdog_runs_its_command() {
        let output = |steps: fn(&mut Watchdog)| {
            let directory = tempfile::tempdir().unwrap();
            let file = directory.path().join("a b");
            steps(&mut Watchdog::start(Command::new("tee").arg(&file)).unwrap());
            fs::read_to_string(file).ok()
        };
        fn arm(watchdog: &mut Watchdog) {
            watchdog.arm(&Value::from("%s\n$x"));
        }
        assert_eq!(output(arm).as_deref(), Some(r#""%s\n$x""#));
        assert_eq!(output(|_| {}), None);
        let dismiss = |watchdog: &mut Watchdog| {
            arm(watchdog);
            watchdog.dismiss();
        };
        assert_eq!(output(dismiss), None);
    }
}
