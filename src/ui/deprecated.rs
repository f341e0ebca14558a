//! The names of release 1b3dcf3 in this module.

use crate::exit::Exit;
use crate::ui as current;

types! {
    Panel => TerminalFrame;
}

functions! {
    say => status(text: &str) -> ();
    say_error => report_error(error: &dyn std::error::Error, exit: Exit) -> ();
    speak_json => enable_json_events() -> ();
}
