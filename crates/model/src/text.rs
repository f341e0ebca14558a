//! Formats counts with their nouns, and suggestions for unknown names.

const MIN_SIMILARITY: f64 = 0.75;

/// Formats a count with its noun, such as `1 stream` or `3 streams`.
pub fn count(count: u64, noun: &str) -> String {
    match count {
        1 => format!("1 {noun}"),
        _ => format!("{count} {noun}s"),
    }
}

/// Like [`count`], with `at least` before a lower bound.
pub fn count_or_more(number: u64, noun: &str, is_exact: bool) -> String {
    let bound = if is_exact { "" } else { "at least " };
    format!("{bound}{}", count(number, noun))
}

/// Returns `; did you mean …?` if one of the names is similar to the word.
pub fn did_you_mean<S: AsRef<str>>(word: &str, names: &[S]) -> String {
    most_similar(word, names)
        .map(|name| format!("; did you mean `{name}`?"))
        .unwrap_or_default()
}

/// Returns the name that the word is most likely a misspelling of.
pub fn most_similar<'a, S: AsRef<str>>(word: &str, names: &'a [S]) -> Option<&'a str> {
    let similarity = |name: &str| strsim::jaro_winkler(word, name);
    names
        .iter()
        .map(AsRef::as_ref)
        .max_by(|a, b| similarity(a).total_cmp(&similarity(b)))
        .filter(|name| similarity(name) >= MIN_SIMILARITY)
}

/// Returns `A, B` for a few names, and `A, B, C, D, E, F and 2 more` for many.
pub fn list_names<T: AsRef<str>>(names: impl IntoIterator<Item = T>) -> String {
    list_first(6, names)
}

/// Lists names up to a limit, and counts the others.
pub fn list_first<T: AsRef<str>>(limit: usize, names: impl IntoIterator<Item = T>) -> String {
    let mut names = names.into_iter();
    let shown: Vec<_> = names.by_ref().take(limit).collect();
    let shown: Vec<_> = shown.iter().map(AsRef::as_ref).collect();
    match names.count() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nouns_are_plural_unless_the_count_is_one() {
        let texts = [0, 1, 2].map(|number| count(number, "node"));
        assert_eq!(texts, ["0 nodes", "1 node", "2 nodes"]);
    }

    #[test]
    fn only_similar_names_are_suggested() {
        let names = ["ORDERS", "INVOICES"];
        assert_eq!(did_you_mean("ORDRES", &names), "; did you mean `ORDERS`?");
        assert_eq!(did_you_mean("xyz", &names), "");
        assert_eq!(did_you_mean::<&str>("ORDERS", &[]), "");
    }
}
