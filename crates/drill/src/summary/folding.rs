//! Says once what several lines say about different streams.
//!
//! "stream A: 3 messages are lost" and "stream B: 40 messages are lost" become "stream A: 3 messages are lost (likewise B)".

use lifeboat_model::internal::list_names;

struct Group<'a> {
    first: String,
    /// Not set if the line names no stream, or several.
    shape: Option<Vec<String>>,
    streams: Vec<&'a str>,
}

/// Joins the lines that differ only in one of the `streams`.
pub fn fold_equal(lines: impl IntoIterator<Item = String>, streams: &[&str]) -> Vec<String> {
    fold_by(lines, streams, |line, stream| {
        line.split(stream).map(str::to_owned).collect()
    })
}

/// Also joins those with other figures. In a drill, these only count its own messages.
pub(super) fn fold(lines: impl IntoIterator<Item = String>, streams: &[&str]) -> Vec<String> {
    fold_by(lines, streams, without_figures)
}

fn fold_by(
    lines: impl IntoIterator<Item = String>,
    streams: &[&str],
    shape_of: fn(&str, &str) -> Vec<String>,
) -> Vec<String> {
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

/// The text around the name of the stream, without its figures. The digits in a name, such as `n1`, stay.
fn without_figures(line: &str, stream: &str) -> Vec<String> {
    let is_figure = |character: char| character.is_ascii_digit() || ".-–(".contains(character);
    let words = line.split(stream).flat_map(|part| part.split(' '));
    words
        .map(|word| word.trim_start_matches(is_figure).to_owned())
        .collect()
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
    fn figures_of_production_are_never_hidden() {
        let lines = ["A lacks 3", "B lacks 40", "C lacks 3"].map(str::to_owned);
        let folded = super::fold_equal(lines, &["A", "B", "C"]);
        assert_eq!(folded, ["A lacks 3 (likewise C)", "B lacks 40"]);
    }

    #[test]
    fn lines_about_different_nodes_stay() {
        let lines = ["A is only on nats-0", "B is only on nats-1"];
        assert_eq!(folded(&lines), lines);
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
