//! Random drills that neither passed nor showed a defect. Their reasons can point to defects that no checker detects.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// How many runs keep their artifacts for each reason.
const EXAMPLES: usize = 3;

/// The inconclusive runs with the same reason.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct InconclusiveGroup {
    /// The finding of the first run. Those of the others can have other numbers.
    pub reason: String,
    pub runs: usize,
    /// The artifacts of the first runs.
    pub(crate) examples: Vec<PathBuf>,
}

/// Groups of inconclusive runs, the largest first.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct InconclusiveRuns(Vec<InconclusiveGroup>);

impl InconclusiveRuns {
    pub fn groups(&self) -> &[InconclusiveGroup] {
        &self.0
    }

    /// Counts a run. Returns whether its artifacts are needed as an example.
    pub fn add(&mut self, reason: &str, artifacts: &Path) -> bool {
        self.add_group(InconclusiveGroup {
            // Further lines quote the log of a server.
            reason: reason.lines().next().unwrap_or_default().to_owned(),
            runs: 1,
            examples: vec![artifacts.to_owned()],
        });
        let mut examples = self.0.iter().flat_map(|group| &group.examples);
        examples.any(|example| example == artifacts)
    }

    pub fn merge(&mut self, other: Self) {
        other.0.into_iter().for_each(|group| self.add_group(group));
    }

    fn add_group(&mut self, new: InconclusiveGroup) {
        let mut groups = self.0.iter_mut();
        if let Some(group) = groups.find(|group| words(&group.reason).eq(words(&new.reason))) {
            group.runs += new.runs;
            group.examples.extend(new.examples);
            group.examples.truncate(EXAMPLES);
        } else {
            self.0.push(new);
        }
        self.0.sort_by_key(|group| std::cmp::Reverse(group.runs));
    }
}

/// The words without digits. The others are counts, times, paths and names of nodes.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split_whitespace();
    words.filter(|word| !word.contains(|one: char| one.is_ascii_digit()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reasons_that_differ_in_numbers_share_a_few_examples() {
        let mut runs = InconclusiveRuns::default();
        assert!(runs.add("no leader", Path::new("other")));
        let add = |run| runs.add(&format!("n{run} timed out"), Path::new(&format!("{run}")));
        assert_eq!([1, 2, 3, 4].map(add), [true, true, true, false]);
        runs.merge(runs.clone());
        let groups = runs.groups().iter();
        let groups: Vec<_> = groups.map(|group| (&*group.reason, group.runs)).collect();
        assert_eq!(groups, [("n1 timed out", 8), ("no leader", 2)]);
    }
}
