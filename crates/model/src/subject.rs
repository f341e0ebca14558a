//! Subject patterns with wildcards.

use std::fmt;
use std::str::FromStr;

/// A subject with the wildcards of subscriptions: `*` matches one token, `>` matches one or more tokens at the
/// end.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SubjectPattern {
    pub(super) tokens: Vec<String>,
}

impl FromStr for SubjectPattern {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let tokens: Vec<_> = text.split('.').map(str::to_owned).collect();
        if tokens.iter().any(String::is_empty) {
            return Err("a subject can't have empty tokens");
        }
        let is_last = |index: usize| index + 1 == tokens.len();
        if tokens
            .iter()
            .enumerate()
            .any(|(index, token)| token == ">" && !is_last(index))
        {
            return Err("`>` is only allowed as the last token");
        }
        Ok(Self { tokens })
    }
}

impl SubjectPattern {
    /// Whether a subject can match both patterns.
    pub fn overlaps(&self, other: &Self) -> bool {
        let mut pairs = self.tokens.iter().zip(&other.tokens);
        let are_disjoint = |a: &String, b: &String| a != b && a != "*" && b != "*";
        for (a, b) in pairs.by_ref() {
            if a == ">" || b == ">" {
                return true;
            }
            if are_disjoint(a, b) {
                return false;
            }
        }
        self.tokens.len() == other.tokens.len()
    }

    /// Whether a subject matches the pattern.
    pub fn matches(&self, subject: &[u8]) -> bool {
        let mut tokens = subject.split(|byte| *byte == b'.');
        for pattern in &self.tokens {
            if pattern == ">" {
                return tokens.next().is_some();
            }
            match tokens.next() {
                Some(token) if pattern == "*" || pattern.as_bytes() == token => {}
                Some(_) | None => return false,
            }
        }
        tokens.next().is_none()
    }
}

impl fmt::Display for SubjectPattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.tokens.join("."))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_match_like_subscriptions() {
        let matches = |pattern: &str, subject: &str| {
            pattern
                .parse::<SubjectPattern>()
                .unwrap()
                .matches(subject.as_bytes())
        };
        assert!(matches("a.b", "a.b") && !matches("a.b", "a") && !matches("a.b", "a.b.c"));
        assert!(matches("a.*", "a.b") && !matches("a.*", "a.b.c") && !matches("*", "a.b"));
        assert!(matches("a.>", "a.b.c") && matches(">", "a") && !matches("a.>", "a"));
        let overlap = |a: &str, b: &str| {
            let parse = |text: &str| text.parse::<SubjectPattern>().unwrap();
            assert_eq!(parse(a).overlaps(&parse(b)), parse(b).overlaps(&parse(a)));
            parse(a).overlaps(&parse(b))
        };
        assert!(overlap("a.b", "a.b") && overlap("a.*", "*.b") && overlap("a.>", "a.b.c"));
        assert!(!overlap("a.b", "a.c") && !overlap("a.*", "a.b.c") && !overlap("a.>", "a"));
        for invalid in ["", "a..b", "a.>.b", "."] {
            assert!(invalid.parse::<SubjectPattern>().is_err(), "{invalid}");
        }
    }
}
