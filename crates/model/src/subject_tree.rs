//! Looks a subject up among many patterns, such as the filters of a consumer for each of thousands of devices.

use std::collections::HashMap;

use super::subject::SubjectPattern;

const ROOT: usize = 0;

/// Values by subject pattern. A lookup visits only the patterns that match so far.
#[derive(Debug, Clone)]
pub struct SubjectTree<T> {
    /// A list, because dropping nested nodes would recurse once for each token.
    nodes: Vec<Node<T>>,
}

#[derive(Debug, Clone)]
struct Node<T> {
    children: HashMap<Box<[u8]>, usize>,
    /// Those of the patterns that end here.
    values: Vec<T>,
}

/// A node that a search has reached, and the number of tokens on the way to it.
#[derive(Clone, Copy)]
struct Visit {
    node: usize,
    depth: usize,
}

impl<T> Default for Node<T> {
    fn default() -> Self {
        Self {
            children: HashMap::new(),
            values: Vec::new(),
        }
    }
}

impl<T> Default for SubjectTree<T> {
    fn default() -> Self {
        Self {
            nodes: vec![Node::default()],
        }
    }
}

impl<T> SubjectTree<T> {
    /// Adds a value. A pattern can have several.
    pub fn insert(&mut self, pattern: &SubjectPattern, value: T) {
        let mut node = ROOT;
        for token in &pattern.tokens {
            let unused = self.nodes.len();
            let children = &mut self.nodes[node].children;
            node = *children.entry(token.as_bytes().into()).or_insert(unused);
            if node == unused {
                self.nodes.push(Node::default());
            }
        }
        self.nodes[node].values.push(value);
    }

    /// Whether it has no pattern.
    pub fn is_empty(&self) -> bool {
        self.nodes[ROOT].children.is_empty()
    }

    /// Returns the values of the patterns that match a subject, in any order.
    pub fn matching(&self, subject: &[u8]) -> Vec<&T> {
        let (mut found, mut reached) = (Vec::new(), vec![ROOT]);
        for token in subject.split(|byte| *byte == b'.') {
            for node in std::mem::take(&mut reached) {
                found.extend(self.values_of_rest(node));
                reached.extend(self.children_matching(node, token));
            }
        }
        found.extend(reached.iter().flat_map(|node| &self.nodes[*node].values));
        found
    }

    /// Returns the values of the patterns that share a subject with this one, in any order.
    pub fn overlapping(&self, pattern: &SubjectPattern) -> Vec<&T> {
        let mut found = Vec::new();
        let mut open = vec![Visit {
            node: ROOT,
            depth: 0,
        }];
        while let Some(Visit { node, depth }) = open.pop() {
            let at = |depth| move |node| Visit { node, depth };
            let children = self.nodes[node].children.iter();
            match pattern.tokens.get(depth).map(String::as_bytes) {
                None => found.extend(&self.nodes[node].values),
                Some(b">") => {
                    for (_, child) in children {
                        found.extend(&self.nodes[*child].values);
                        open.push(at(depth)(*child));
                    }
                }
                Some(b"*") => {
                    found.extend(self.values_of_rest(node));
                    let tokens = children.filter(|(token, _)| ***token != *b">");
                    open.extend(tokens.map(|(_, child)| *child).map(at(depth + 1)));
                }
                Some(token) => {
                    found.extend(self.values_of_rest(node));
                    open.extend(self.children_matching(node, token).map(at(depth + 1)));
                }
            }
        }
        found
    }

    fn child(&self, node: usize, token: &[u8]) -> Option<usize> {
        self.nodes[node].children.get(token).copied()
    }

    /// Returns the values of the pattern that ends with `>` after a node.
    fn values_of_rest(&self, node: usize) -> &[T] {
        self.child(node, b">")
            .map_or(&[], |rest| &self.nodes[rest].values)
    }

    /// Returns the children for a token and for `*`. A stored subject can have a token that looks like a wildcard.
    fn children_matching(&self, node: usize, token: &[u8]) -> impl Iterator<Item = usize> + use<T> {
        let literal = match token {
            b"*" | b">" => None,
            _ => self.child(node, token),
        };
        literal.into_iter().chain(self.child(node, b"*"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns all subjects of up to three of these tokens.
    fn subjects_of(tokens: &[&str]) -> Vec<String> {
        let mut all: Vec<_> = tokens.iter().map(ToString::to_string).collect();
        for index in 0..tokens.len() * (1 + tokens.len()) {
            let prefix = all[index].clone();
            all.extend(tokens.iter().map(|token| format!("{prefix}.{token}")));
        }
        all
    }

    fn sorted(found: Vec<&usize>) -> Vec<usize> {
        let mut indexes: Vec<_> = found.into_iter().copied().collect();
        indexes.sort_unstable();
        indexes
    }

    #[test]
    fn lookups_find_what_trying_each_pattern_finds() {
        let subjects = subjects_of(&["a", "b", "*", ">"]);
        let patterns = subjects.iter().filter_map(|subject| subject.parse().ok());
        let patterns: Vec<SubjectPattern> = patterns.collect();
        let mut tree = SubjectTree::default();
        for (index, pattern) in patterns.iter().enumerate() {
            tree.insert(pattern, index);
        }
        let select = |is_found: &dyn Fn(&SubjectPattern) -> bool| -> Vec<_> {
            (0..patterns.len())
                .filter(|index| is_found(&patterns[*index]))
                .collect()
        };

        for subject in &subjects {
            let expected = select(&|pattern| pattern.matches(subject.as_bytes()));
            assert_eq!(
                sorted(tree.matching(subject.as_bytes())),
                expected,
                "{subject}"
            );
        }
        for wanted in &patterns {
            let expected = select(&|pattern| pattern.overlaps(wanted));
            assert_eq!(sorted(tree.overlapping(wanted)), expected, "{wanted}");
        }
    }
}
