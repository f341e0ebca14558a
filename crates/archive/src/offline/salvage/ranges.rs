//! Sets of a few ranges of sequences. Unlike [`Sequences`], their size does not depend on the length of a range.

use lifeboat_model::internal::Sequences;

/// Ranges with both ends included, in ascending order and with gaps between them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Ranges(Vec<(u64, u64)>);

impl Ranges {
    pub(super) fn of(first: u64, last: u64) -> Self {
        Self::from_iter([(first, last)])
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = (u64, u64)> {
        self.0.iter().copied()
    }

    /// Adds a range that does not begin before the last one. An empty one is ignored.
    pub(super) fn push(&mut self, first: u64, last: u64) {
        match self.0.last_mut() {
            _ if first > last => {}
            Some((_, end)) if first <= end.saturating_add(1) => *end = last.max(*end),
            Some(_) | None => self.0.push((first, last)),
        }
    }

    pub(super) fn overlaps(&self, first: u64, last: u64) -> bool {
        let next = self.0.partition_point(|(_, end)| *end < first);
        self.0.get(next).is_some_and(|(start, _)| *start <= last)
    }

    /// Returns them with all sequences after `last`.
    pub(super) fn with_all_after(&self, last: u64) -> Self {
        self.iter()
            .chain([(last.saturating_add(1), u64::MAX)])
            .collect()
    }

    pub(super) fn intersection(&self, other: &Self) -> Self {
        let mut common = Self::default();
        for (first, last) in self.iter() {
            let next = other.0.partition_point(|(_, end)| *end < first);
            for (start, end) in other.0[next..]
                .iter()
                .take_while(|(start, _)| *start <= last)
            {
                common.push(first.max(*start), last.min(*end));
            }
        }
        common
    }

    pub(super) fn without(&self, sequences: &Sequences) -> Self {
        let mut rest = Self::default();
        for (mut first, last) in self.iter() {
            let mut members = sequences.iter();
            members.advance_to(first);
            for member in members.take_while(|member| *member <= last) {
                if member > first {
                    rest.push(first, member - 1);
                }
                first = first.max(member.saturating_add(1));
            }
            rest.push(first, last);
        }
        rest
    }
}

impl FromIterator<(u64, u64)> for Ranges {
    fn from_iter<T: IntoIterator<Item = (u64, u64)>>(ranges: T) -> Self {
        let (mut ranges, mut all) = (Vec::from_iter(ranges), Self::default());
        ranges.sort_unstable();
        for (first, last) in ranges {
            all.push(first, last);
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_merged_intersected_and_split() {
        let ranges = Ranges::from_iter([(8, 9), (1, 3), (4, 5), (7, 6), (20, 1 << 60)]);
        assert_eq!(ranges.0, [(1, 5), (8, 9), (20, 1 << 60)]);
        assert_eq!(
            ranges.intersection(&Ranges::of(5, 21)).0,
            [(5, 5), (8, 9), (20, 21)]
        );
        let rest = ranges.without(&Sequences::from([1, 3, 7, 8, 9, 1 << 40]));
        assert_eq!(
            rest.0,
            [
                (2, 2),
                (4, 5),
                (20, (1 << 40) - 1),
                ((1 << 40) + 1, 1 << 60)
            ]
        );
        assert!(ranges.overlaps(6, 8) && !ranges.overlaps(6, 7));
    }
}
