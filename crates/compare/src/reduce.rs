//! Shrinks a sequence to the operations and fields that its mismatch needs.

use std::collections::BTreeSet;
use std::time::Instant;

use crate::Result;
use crate::answer::{Mismatch, Rank};
use crate::difference::Difference;
use crate::operation::{Kind, Operation};
use crate::pair::Pair;
use crate::server::Pace;

pub(crate) struct Reduction<'a> {
    pub(crate) pair: &'a mut Pair,
    /// It ends with the operation of the mismatch.
    pub(crate) sequence: Vec<Operation>,
    pub(crate) mismatch: Mismatch,
    /// A sequence that is not minimal by then is reported as it is.
    pub(crate) deadline: Instant,
}

impl Reduction<'_> {
    pub(crate) async fn finish(mut self) -> Result<Option<Difference>> {
        self.prefer_stored_messages().await?;
        self.remove_kinds().await?;
        loop {
            let before = self.sequence.clone();
            self.remove_fields_everywhere().await?;
            self.remove_operations().await?;
            self.simplify_fields().await?;
            self.prefer_stored_messages().await?;
            if self.sequence == before {
                break;
            }
        }

        let is_cut_short = Instant::now() > self.deadline;
        let difference = self.pair.confirm(self.sequence, self.mismatch).await?;
        Ok(difference.map(|difference| Difference {
            is_cut_short,
            ..difference
        }))
    }

    /// Different messages in the stream show in every kind of read. As one kind, they are one difference.
    async fn prefer_stored_messages(&mut self) -> Result<()> {
        let place = self.mismatch.place;
        if self.sequence[place].kind == Kind::ReadAll {
            return Ok(());
        }
        let mut candidate = self.sequence.clone();
        if self.mismatch.rank == Rank::Counters {
            candidate.push(Operation::new(Kind::ReadAll));
        } else {
            candidate[place] = Operation::new(Kind::ReadAll);
        }
        self.adopt_if(candidate, |mismatch| {
            mismatch.answer.starts_with("read_all.") && mismatch.rank == Rank::Messages
        })
        .await
        .map(drop)
    }

    async fn remove_kinds(&mut self) -> Result<()> {
        for kind in
            BTreeSet::from_iter(self.sequence.iter().skip(1).map(|operation| operation.kind))
        {
            let mut candidate = self.sequence.clone();
            let last = candidate.pop();
            candidate.retain(|operation| operation.kind != kind);
            candidate.extend(last);
            self.adopt(candidate).await?;
        }
        Ok(())
    }

    async fn remove_fields_everywhere(&mut self) -> Result<()> {
        for field in BTreeSet::from_iter(
            self.sequence
                .iter()
                .flat_map(|operation| operation.fields.keys().cloned()),
        ) {
            let mut candidate = self.sequence.clone();
            for operation in &mut candidate {
                operation.fields.shift_remove(&field);
            }
            self.adopt(candidate).await?;
        }
        Ok(())
    }

    /// Tries ever shorter runs of operations, between the creation of the stream and the mismatch.
    async fn remove_operations(&mut self) -> Result<()> {
        let mut length = self.sequence.len() / 2;
        while length > 0 {
            let mut start = 1;
            while start + length < self.sequence.len() {
                let candidate =
                    [&self.sequence[..start], &self.sequence[start + length..]].concat();
                if !self.adopt(candidate).await? {
                    start += length;
                }
            }
            length /= 2;
        }
        Ok(())
    }

    /// Removes single fields. A lower sequence or limit lets the next round remove publishes.
    async fn simplify_fields(&mut self) -> Result<()> {
        for (place, operation) in self.sequence.clone().into_iter().enumerate() {
            for field in operation.fields.keys() {
                let number = operation
                    .number(field)
                    .filter(|number| *number <= 20)
                    .unwrap_or(0);
                let lower = BTreeSet::from([1, 2, 3, number.saturating_sub(1)])
                    .into_iter()
                    .filter(|lower| (1..number).contains(lower));
                for value in [None].into_iter().chain(lower.map(Some)) {
                    let mut candidate = self.sequence.clone();
                    let Some(fields) = candidate
                        .get_mut(place)
                        .map(|operation| &mut operation.fields)
                    else {
                        return Ok(());
                    };
                    match value {
                        Some(value) => fields.insert(field.clone(), value.into()),
                        None => fields.shift_remove(field),
                    };
                    if self.adopt(candidate).await? {
                        break;
                    }
                }
            }
        }
        Ok(())
    }

    async fn adopt(&mut self, candidate: Vec<Operation>) -> Result<bool> {
        let answer = self.mismatch.answer.clone();
        self.adopt_if(candidate, |mismatch| mismatch.answer == answer)
            .await
    }

    /// Continues with a candidate if the sides have a wanted mismatch twice.
    async fn adopt_if(
        &mut self,
        mut candidate: Vec<Operation>,
        is_wanted: impl Fn(&Mismatch) -> bool,
    ) -> Result<bool> {
        if candidate == self.sequence || Instant::now() > self.deadline {
            return Ok(false);
        }
        let Some(mismatch) = self.pair.compare(&candidate, Pace::Fast, is_wanted).await? else {
            return Ok(false);
        };
        candidate.truncate(mismatch.place + 1);

        let is_repeated = self.pair.repeats(&candidate, &mismatch, 1).await?;
        if is_repeated {
            self.sequence = candidate;
            self.mismatch = mismatch;
        }
        Ok(is_repeated)
    }
}
