//! The subjects to which a user may publish or subscribe.

use serde_json::Value;

use crate::json::{is_set, items, setting};

#[derive(PartialEq)]
pub(super) struct Subjects {
    allow: Vec<String>,
    deny: Vec<String>,
}

fn list(value: &Value) -> Vec<String> {
    let all = items(value).iter().chain([value]);
    Vec::from_iter(all.filter_map(Value::as_str).map(str::to_owned))
}

/// Whether a pattern matches all subjects of another one.
fn covers(wide: &str, narrow: &str) -> bool {
    let mut tokens = narrow.split('.');
    for token in wide.split('.') {
        match (token, tokens.next()) {
            (">", Some(_)) => return true,
            ("*", Some(own)) if own != ">" => {}
            (_, Some(own)) if own == token => {}
            _ => return false,
        }
    }
    tokens.next().is_none()
}

impl Subjects {
    /// Reads a subject, a list, or a map with `allow` and `deny`. With `allow_responses`, nothing else is allowed by default.
    pub(super) fn of(permission: &Value, allow_responses: &Value) -> Self {
        let mut allow = [list(permission), list(setting(permission, &["allow"]))].concat();
        if allow.is_empty() && !is_set(allow_responses) {
            allow.push(String::from(">"));
        }
        Self {
            allow,
            deny: list(setting(permission, &["deny"])),
        }
    }

    /// Whether they are known to have all of the others.
    pub(super) fn includes(&self, other: &Self) -> bool {
        let has_all = |wide: &[String], narrow: &[String]| {
            (narrow.iter()).all(|one| wide.iter().any(|pattern| covers(pattern, one)))
        };
        has_all(&self.allow, &other.allow) && has_all(&other.deny, &self.deny)
    }
}

#[cfg(test)]
mod tests {
    use lifeboat_model::internal::SubjectPattern;

    use super::*;

    #[test]
    fn a_pattern_covers_another_if_it_matches_all_of_its_subjects() {
        let patterns = ["a", "b", "*", ">", "a.b", "a.*", "*.b", "a.>", "*.*", "*.>"];
        let subjects = ["a", "b", "c", "a.b", "a.c", "c.b", "c.c", "a.b.c", "c.b.c"];
        let matches = |pattern: &str, subject: &str| {
            (pattern.parse::<SubjectPattern>().unwrap()).matches(subject.as_bytes())
        };
        for (wide, narrow) in patterns
            .iter()
            .flat_map(|one| patterns.map(|other| (*one, other)))
        {
            let expected = (subjects.iter()).all(|one| !matches(narrow, one) || matches(wide, one));
            assert_eq!(covers(wide, narrow), expected, "{wide} {narrow}");
        }
    }
}
