//! Says once what several lines say about different streams.
//!
//! "stream A: 3 messages are lost" and "stream B: 40 messages are lost" become "stream A: 3 messages are lost (likewise B)".

const MAX_NAMES: usize = 6;

struct Group<'a> {
    first: String,
    /// Not set if the line names no stream, or several.
    shape: Option<Vec<String>>,
    streams: Vec<&'a str>,
}

pub(super) fn fold(lines: impl IntoIterator<Item = String>, streams: &[&str]) -> Vec<String> {
    let mut groups: Vec<Group<'_>> = Vec::new();
    for line in lines {
        let stream = only_stream_in(&line, streams);
        let shape = stream.map(|stream| shape_of(&line, stream));
        let is_alike = |group: &&mut Group<'_>| {
            group.shape == shape && stream.is_some_and(|stream| !group.streams.contains(&stream))
        };
        match groups.iter_mut().find(is_alike) {
            Some(group) => group.streams.extend(stream),
            None => groups.push(Group {
                first: line,
                shape,
                streams: stream.into_iter().collect(),
            }),
        }
    }
    let text_of = |group: Group<'_>| match &group.streams[..] {
        [] | [_] => group.first,
        [_, others @ ..] => format!("{} (likewise {})", group.first, list_names(others)),
    };
    groups.into_iter().map(text_of).collect()
}

pub(super) fn list_names(names: &[&str]) -> String {
    match names.split_at(names.len().min(MAX_NAMES)) {
        (shown, []) => shown.join(", "),
        (shown, others) => format!("{} and {} more", shown.join(", "), others.len()),
    }
}

fn only_stream_in<'a>(line: &str, streams: &[&'a str]) -> Option<&'a str> {
    let is_in_name = |character: char| character.is_alphanumeric() || character == '_';
    let mut named = streams.iter().filter(|name| {
        line.match_indices(**name).any(|(start, _)| {
            !line[..start].ends_with(is_in_name)
                && !line[start + name.len()..].starts_with(is_in_name)
        })
    });
    let first = named.next()?;
    named.next().is_none().then_some(first)
}

/// The text around the name of the stream, without its figures.
fn shape_of(line: &str, stream: &str) -> Vec<String> {
    let without_digits =
        |part: &str| part.replace(|character: char| character.is_ascii_digit(), "");
    line.split(stream).map(without_digits).collect()
}

#[cfg(test)]
mod tests {
    use super::fold;

    fn folded(lines: &[&str]) -> Vec<String> {
        fold(lines.iter().map(ToString::to_string), &["A", "B", "AB"])
    }

    #[test]
    fn lines_that_differ_only_in_streams_and_figures_are_folded() {
        let lines = ["A lacks 3", "B is gone", "B lacks 40", "AB lacks 7"];
        assert_eq!(folded(&lines), ["A lacks 3 (likewise B, AB)", "B is gone"]);
    }

    #[test]
    fn lines_about_one_stream_or_about_several_stay() {
        let lines = [
            "A differs on n1",
            "A differs on n2",
            "A and B",
            "B and A",
            "none",
            "none",
        ];
        assert_eq!(folded(&lines), lines);
    }
}
