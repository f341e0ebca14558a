//! Quotes the words of commands that users paste into a shell.

use std::path::Path;

#[doc(hidden)]
pub fn quote(word: &str) -> String {
    // Quoting fails only for zero bytes, which no argument can contain.
    shlex::try_quote(word).unwrap_or_default().into_owned()
}

/// Quotes a path, and keeps it from looking like an option.
#[doc(hidden)]
pub fn quote_path(path: &Path) -> String {
    let text = path.display().to_string();
    match text.starts_with('-') {
        true => quote(&format!("./{text}")),
        false => quote(&text),
    }
}
