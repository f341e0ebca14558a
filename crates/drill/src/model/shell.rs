//! Quotes the words of commands that users paste into a shell.

use std::path::Path;

pub use lifeboat_client::internal::quote;

/// Quotes a path, and keeps it from looking like an option.
pub fn quote_path(path: &Path) -> String {
    let text = path.display().to_string();
    match text.starts_with('-') {
        true => quote(&format!("./{text}")),
        false => quote(&text),
    }
}
