//! Explains a value of the wrong type.
//!
//! For `max_payload: "256KB"`, the server only prints a panic of Go: "interface conversion: interface {} is string, not int64".

const FAILED_CONVERSION: &str = "interface conversion: interface {} is ";
const SWITCHES: [&str; 6] = ["true", "false", "yes", "no", "on", "off"];

/// The type that the server has expected.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExpectedType {
    Number,
    Switch,
    Text,
    Block,
    List,
}

impl ExpectedType {
    /// Returns nothing if the message of the server is about something else.
    pub(crate) fn in_message(message: &str) -> Option<Self> {
        let (_, expected) = message
            .split_once(FAILED_CONVERSION)?
            .1
            .split_once(", not ")?;
        match expected.trim() {
            "int64" => Some(Self::Number),
            "bool" => Some(Self::Switch),
            "string" => Some(Self::Text),
            "map[string]interface {}" => Some(Self::Block),
            "[]interface {}" => Some(Self::List),
            _ => None,
        }
    }

    /// Says what to write in place of `name: value`.
    pub(crate) fn advise(self, name: &str, value: &str) -> String {
        let bare = value.trim_matches('"');
        let is_quoted = bare != value;
        match self {
            Self::Number if is_quoted && is_number(bare) => {
                format!("expected a number; write `{name}: {bare}`, without quotes")
            }
            Self::Switch if is_quoted && SWITCHES.contains(&bare.to_lowercase().as_str()) => {
                format!("expected true or false; write `{name}: {bare}`, without quotes")
            }
            Self::Number => format!("expected a whole number without quotes, not {value}"),
            Self::Switch => format!("expected true or false, not {value}"),
            Self::Text => format!("expected a text; write `{name}: \"{bare}\"`"),
            Self::Block => format!("expected a block; write `{name} {{ … }}`"),
            Self::List => format!("expected a list; write `{name}: [ {value} ]`"),
        }
    }
}

/// Whether the server reads a word as a number, such as `256` or `256KB`.
fn is_number(word: &str) -> bool {
    let digits = word.trim_start_matches('-');
    let unit = digits.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let is_size = match unit.to_lowercase().as_bytes() {
        [] => true,
        [prefix, rest @ ..] => {
            b"kmgtpe".contains(prefix) && matches!(rest, [] | [b'b' | b'i'] | [b'i', b'b'])
        }
    };
    unit != digits && is_size
}
