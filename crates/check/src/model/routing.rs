//! Under which subjects a stream stores messages: its subject transform, and the filters and transforms of its upstreams.

use serde_json::{Map, Value};

use super::stream_id::StreamId;
use lifeboat_model::internal::{SubjectPattern, upstream_configs};

/// Whether a subject matches a pattern.
pub fn matches(pattern: &str, subject: &str) -> bool {
    let pattern = pattern.parse::<SubjectPattern>();
    pattern.is_ok_and(|pattern| pattern.matches(subject.as_bytes()))
}

/// Returns the pattern of the subjects that match both patterns.
pub fn intersection(a: &str, b: &str) -> Option<String> {
    let (mut a, mut b) = (a.split('.'), b.split('.'));
    let mut tokens = Vec::new();
    loop {
        match (a.next(), b.next()) {
            (None, None) => break,
            (Some(">"), Some(token)) => {
                tokens.extend([token].into_iter().chain(b));
                break;
            }
            (Some(token), Some(">")) => {
                tokens.extend([token].into_iter().chain(a));
                break;
            }
            (Some("*"), Some(token)) | (Some(token), Some("*")) => tokens.push(token),
            (Some(one), Some(other)) if one == other => tokens.push(one),
            _ => return None,
        }
    }
    Some(tokens.join("."))
}

/// A token of a transform's destination (ADR-30).
#[derive(Debug, Clone)]
enum Token {
    Literal(String),
    /// The token at this position of the subject.
    Copy(usize),
    /// One of this many partitions, chosen by the tokens at these positions, or by the whole subject.
    Partition(u32, Vec<usize>),
    /// The tokens that match the source's `>`.
    Rest,
    Unsupported,
}

/// A subject transform. Without a destination, it is only a filter.
#[derive(Debug, Clone)]
pub struct Transform {
    source: String,
    destination: Vec<Token>,
}

impl Transform {
    fn new(source: Option<&str>, destination: Option<&str>) -> Self {
        let source = source.filter(|source| !source.is_empty()).unwrap_or(">");
        let tokens = destination.filter(|text| !text.is_empty()).into_iter();
        let tokens = tokens.flat_map(|text| text.split('.'));
        let parse = |token| parse_token(token, source).unwrap_or(Token::Unsupported);
        Self {
            source: source.to_owned(),
            destination: tokens.map(parse).collect(),
        }
    }

    /// Reads `src` and `dest`.
    pub fn of(config: &Value) -> Self {
        Self::new(config["src"].as_str(), config["dest"].as_str())
    }

    /// Returns the new subject, if the transform applies.
    fn apply(&self, subject: &str) -> Option<String> {
        if !matches(&self.source, subject) {
            return None;
        }
        if self.destination.is_empty() {
            return Some(subject.to_owned());
        }
        let tokens: Vec<_> = subject.split('.').collect();
        let results = self.destination.iter().map(|token| match token {
            Token::Literal(text) => Some(text.clone()),
            Token::Copy(position) => Some((*tokens.get(*position)?).to_owned()),
            Token::Partition(count, positions) => {
                let key: String = match positions.is_empty() {
                    true => subject.to_owned(),
                    false => (positions.iter().filter_map(|at| tokens.get(*at).copied())).collect(),
                };
                Some(fnv1a(&key).checked_rem(*count).unwrap_or(0).to_string())
            }
            Token::Rest => Some(tokens.get(self.source.matches('.').count()..)?.join(".")),
            Token::Unsupported => None,
        });
        Some(results.collect::<Option<Vec<_>>>()?.join("."))
    }

    /// Returns a pattern of all results.
    pub fn results(&self) -> String {
        let tokens = self.destination.iter().map(|token| match token {
            Token::Literal(text) => text,
            Token::Rest => ">",
            Token::Copy(_) | Token::Partition(..) | Token::Unsupported => "*",
        });
        match self.destination.is_empty() {
            true => self.source.clone(),
            false => tokens.collect::<Vec<_>>().join("."),
        }
    }

    /// Returns a pattern of the subjects whose result can match a filter.
    fn origin(&self, filter: &str) -> Option<String> {
        let wanted = intersection(&self.results(), filter)?;
        if self.destination.is_empty() {
            return Some(wanted);
        }
        let wanted: Vec<_> = wanted.split('.').collect();
        let mut origin: Vec<_> = self.source.split('.').map(str::to_owned).collect();
        for (position, token) in self.destination.iter().enumerate() {
            match token {
                Token::Copy(from) => *origin.get_mut(*from)? = (*wanted.get(position)?).to_owned(),
                Token::Rest => *origin.last_mut()? = wanted.get(position..)?.join("."),
                Token::Literal(_) | Token::Partition(..) | Token::Unsupported => {}
            }
        }
        Some(origin.join("."))
    }
}

fn parse_token(token: &str, source: &str) -> Option<Token> {
    // Functions number the wildcards of the source from 1.
    let position = |number: &str| {
        let wildcards = source.split('.').enumerate();
        let mut wildcards = wildcards.filter(|(_, token)| *token == "*");
        let index = number.trim().parse::<usize>().ok()?.checked_sub(1)?;
        wildcards.nth(index).map(|(position, _)| position)
    };
    let number = token.strip_prefix('$');
    if let Some(number) = number.filter(|number| number.parse::<usize>().is_ok()) {
        return position(number).map(Token::Copy);
    }
    let Some(call) = token.strip_prefix("{{") else {
        return Some(match token {
            ">" => Token::Rest,
            _ => Token::Literal(token.to_owned()),
        });
    };
    let call = call.strip_suffix("}}")?.trim().strip_suffix(')')?;
    let (function, arguments) = call.split_once('(')?;
    match function.trim() {
        "wildcard" | "Wildcard" => position(arguments).map(Token::Copy),
        "partition" | "Partition" => {
            let mut arguments = arguments.split(',');
            let count = arguments.next()?.trim().parse().ok()?;
            let positions: Option<_> = arguments.map(position).collect();
            Some(Token::Partition(count, positions?))
        }
        _ => None,
    }
}

/// The hash by which servers choose a partition.
fn fnv1a(key: &str) -> u32 {
    let step = |hash: u32, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193);
    key.bytes().fold(0x811c_9dc5, step)
}

/// The filters and transforms of a stream. The default has none.
#[derive(Debug, Clone, Default)]
pub struct Routing {
    own: Option<Transform>,
    /// The upstreams in the same account, with their filters. A stream can source an upstream several times.
    upstreams: Vec<(String, Vec<Transform>)>,
}

impl Routing {
    pub fn of(config: &Map<String, Value>) -> Self {
        let own = config
            .get("subject_transform")
            .filter(|one| one.is_object());
        let upstreams = upstream_configs(config).map(|(name, upstream)| {
            let transforms = upstream["subject_transforms"].as_array().into_iter();
            let mut transforms: Vec<_> = transforms.flatten().map(Transform::of).collect();
            if transforms.is_empty() {
                transforms.push(Transform::new(upstream["filter_subject"].as_str(), None));
            }
            (name.to_owned(), transforms)
        });
        Self {
            own: own.map(Transform::of),
            upstreams: upstreams.collect(),
        }
    }

    /// Identifies the upstreams by the account of their stream, too.
    pub(crate) fn beside(mut self, stream: StreamId<'_>) -> Self {
        for (name, _) in &mut self.upstreams {
            *name = stream.neighbour(name);
        }
        self
    }

    fn transforms(&self) -> impl Iterator<Item = &Transform> {
        let upstreams = self.upstreams.iter();
        upstreams.flat_map(|(_, all)| all).chain(&self.own)
    }

    fn entries_of(&self, upstream: &str) -> impl Iterator<Item = &[Transform]> {
        let entries = self.upstreams.iter();
        entries.filter_map(move |(name, all)| (name == upstream).then_some(&all[..]))
    }

    /// Whether the stream stores all messages under their own subjects.
    pub fn is_identity(&self) -> bool {
        (self.transforms()).all(|one| one.source == ">" && one.destination.is_empty())
    }

    /// Whether the results of all transforms can be computed.
    pub fn is_supported(&self) -> bool {
        let mut tokens = self.transforms().flat_map(|one| &one.destination);
        !tokens.any(|token| matches!(token, Token::Unsupported))
    }

    /// Whether several sources copy from an upstream, each at its own pace.
    pub fn is_repeated(&self, upstream: &str) -> bool {
        self.entries_of(upstream).count() > 1
    }

    /// Whether it can store a message under another subject than it was published to.
    pub(crate) fn renames(&self) -> bool {
        self.transforms().any(|one| !one.destination.is_empty())
    }

    /// Returns the subject under which the stream stores a published message.
    pub fn stored(&self, subject: &str) -> String {
        let transformed = self.own.as_ref().and_then(|own| own.apply(subject));
        transformed.unwrap_or_else(|| subject.to_owned())
    }

    /// Returns the subjects under which the stream can store a message of an upstream: none if filters exclude it.
    pub fn copied(&self, upstream: &str, subject: &str) -> Vec<String> {
        if self.upstreams.is_empty() {
            return vec![subject.to_owned()];
        }
        let entries = self.entries_of(upstream);
        let subjects = entries.filter_map(|all| all.iter().find_map(|one| one.apply(subject)));
        subjects.map(|subject| self.stored(&subject)).collect()
    }

    /// Returns patterns of the published subjects that can match a filter when they are stored.
    pub fn origins(&self, filter: &str) -> Vec<String> {
        let transformed = self.own.iter().filter_map(|own| own.origin(filter));
        transformed.chain([filter.to_owned()]).collect()
    }

    /// Returns patterns of the subjects in an upstream that can match a filter when they are copied.
    pub fn origins_in(&self, upstream: &str, filter: &str) -> Vec<String> {
        let filters = self.origins(filter);
        let transforms = self.entries_of(upstream).flatten();
        let origins = transforms.flat_map(|one| filters.iter().filter_map(|f| one.origin(f)));
        origins.collect()
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("a.*.>", "b.{{ wildcard(1) }}.>", "a.x.y.z", Some("b.x.y.z"))]
    #[case("*.*", "$2.$1.$KV", "a.b", Some("b.a.$KV"))]
    #[case("", "p.>", "a.b", Some("p.a.b"))]
    #[case("a.*", "", "a.b", Some("a.b"))]
    #[case("a.*", "b", "c.d", None)]
    #[case("a.*", "{{split(1,-)}}", "a.b", None)]
    fn transforms_compute_the_stored_subject(
        #[case] source: &str,
        #[case] destination: &str,
        #[case] subject: &str,
        #[case] expected: Option<&str>,
    ) {
        let transform = Transform::new(Some(source), Some(destination));
        assert_eq!(transform.apply(subject).as_deref(), expected);
    }

    #[test]
    fn filters_are_traced_back_through_a_transform() {
        let transform = Transform::new(Some("in.*.*.>"), Some("out.$2.$1.>"));
        let origin = |filter| transform.origin(filter);
        assert_eq!(origin("out.a.*.c.d").as_deref(), Some("in.*.a.c.d"));
        assert_eq!(origin("*.a.>").as_deref(), Some("in.*.a.>"));
        assert_eq!(origin("in.>"), None);
    }
}
