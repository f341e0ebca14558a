//! Finds cycles between the modules of a crate, from the paths in its sources.
//!
//! Modules with the same parent are compared, each together with its descendants. A module may use what its ancestors
//! define. Unit tests and comments do not count.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

type ModulePath = Vec<String>;
type Graph = BTreeMap<String, BTreeSet<String>>;

/// Returns cycles such as `a -> b -> a`. The sources are file names below `src`, with their texts.
pub(super) fn cycles(sources: impl IntoIterator<Item = (String, String)>) -> Vec<String> {
    let sources = sources.into_iter();
    let sources = sources.filter(|(name, _)| name != "main.rs" && !name.ends_with("tests.rs"));
    let used = sources.map(|(name, text)| {
        let module = module_of(&name);
        let paths = used_paths(&module, &text);
        (module, paths)
    });
    let graph = sibling_graph(&used.collect());
    let mut reported = BTreeSet::new();
    let found = graph.keys().filter_map(|start| cycle_from(&graph, start));
    let found = found.filter(|cycle| reported.insert(BTreeSet::from_iter(cycle.clone())));
    found.map(|cycle| cycle.join(" -> ")).collect()
}

fn module_of(file: &str) -> ModulePath {
    let names = file.trim_end_matches(".rs").split('/');
    let names = names.filter(|name| !["mod", "lib"].contains(name));
    names.map(str::to_owned).collect()
}

/// Returns the absolute paths in `use` declarations, and those that begin with `crate` or `super` in other code.
fn used_paths(module: &[String], text: &str) -> Vec<ModulePath> {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
    let lines = code.lines().map(|line| line.split("//").next().unwrap());
    let mut tokens: VecDeque<_> = lines.flat_map(tokens).collect();
    let mut paths = Vec::new();
    while let Some(token) = tokens.front().copied() {
        let is_path = ["crate", "super"].contains(&token) && tokens.get(1) == Some(&":");
        if !is_path {
            tokens.pop_front();
        }
        if is_path || token == "use" {
            read_tree(&mut tokens, module.to_vec(), &mut paths);
        }
    }
    paths
}

/// Splits a line into words and single other characters.
fn tokens(line: &str) -> Vec<&str> {
    let is_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    let parts = line.split_inclusive(|letter| !is_word(letter));
    let parts = parts.flat_map(|part| {
        let word = part.trim_end_matches(|letter| !is_word(letter));
        [word, &part[word.len()..]]
    });
    parts.filter(|part| !part.trim().is_empty()).collect()
}

/// Reads a path, or a tree such as `a::{b, c::D}`, that continues `path`.
fn read_tree(tokens: &mut VecDeque<&str>, mut path: ModulePath, paths: &mut Vec<ModulePath>) {
    while let Some(token) = tokens.pop_front() {
        match token {
            "{" => return read_branches(tokens, &path, paths),
            "crate" => path.clear(),
            "super" => drop(path.pop()),
            "self" => {}
            name => path.push(name.to_owned()),
        }
        if !tokens.iter().take(2).eq(&[":", ":"]) {
            break;
        }
        tokens.drain(..2);
    }
    paths.push(path);
}

fn read_branches(tokens: &mut VecDeque<&str>, path: &[String], paths: &mut Vec<ModulePath>) {
    while let Some(token) = tokens.front().copied() {
        match token {
            "}" | "," => drop(tokens.drain(..1)),
            "as" => drop(tokens.drain(..2)),
            _ => read_tree(tokens, path.to_vec(), paths),
        }
        if token == "}" {
            return;
        }
    }
}

/// Returns the siblings that each module uses.
fn sibling_graph(used: &BTreeMap<ModulePath, Vec<ModulePath>>) -> Graph {
    let mut graph = Graph::new();
    for (module, paths) in used {
        let shared = |path: &[String]| module.iter().zip(path).take_while(|(a, b)| a == b).count();
        for path in paths {
            // An ancestor may have imported the item from another module, also through its list in `internal`.
            let (ancestor, rest) = path.split_at(shared(path));
            let name = rest
                .first()
                .filter(|name| *name != "*" && !used.contains_key(&path[..=ancestor.len()]));
            let internal = [ancestor, &[String::from("internal")]].concat();
            let mut imports = [ancestor, &internal]
                .into_iter()
                .filter_map(|list| used.get(list))
                .flatten();
            let import = imports.find(|import| name.is_some() && import.last() == name);
            for path in [Some(path), import].into_iter().flatten() {
                let depth = shared(path);
                if let (Some(from), Some(to)) = (module.get(..=depth), path.get(..=depth))
                    && used.contains_key(to)
                {
                    let edges = graph.entry(from.join("::")).or_default();
                    edges.insert(to.join("::"));
                }
            }
        }
    }
    graph
}

/// Returns the shortest path from a module back to itself.
fn cycle_from<'a>(graph: &'a Graph, start: &'a str) -> Option<Vec<&'a str>> {
    let (mut paths, mut visited) = (VecDeque::from([vec![start]]), BTreeSet::new());
    while let Some(path) = paths.pop_front() {
        for next in graph.get(*path.last()?).into_iter().flatten() {
            let longer = [&path[..], &[next.as_str()]].concat();
            if next == start {
                return Some(longer);
            }
            if visited.insert(next) {
                paths.push_back(longer);
            }
        }
    }
    None
}
