//! Runs a saved sequence, which a person may have written or edited.

use crate::Result;
use crate::answer::Mismatch;
use crate::comparison::{Comparison, Step};
use crate::difference::SavedDifference;
use crate::intended::Intended;
use crate::pair::{LIKE_A_RESTART, Pair};
use crate::pattern::ingredients;
use crate::server::Pace;
use crate::side::Side;

/// Each confirmation takes seconds, and later mismatches mostly follow from earlier ones.
const MAX_CONFIRMED: usize = 5;
/// Chance can end a run before the saved difference, as when a publish finds no responders for a stream that was just created.
const MAX_ATTEMPTS: usize = 3;

/// Only if the saved answer is equal now, other answers are reported.
pub async fn replay(sides: &[Side; 2], saved: SavedDifference) -> Result<Comparison> {
    let mut pair = Pair::new(sides);
    let first = attempt(&mut pair, sides, &saved).await?;
    if first.tally.unrepeatable == 0 {
        return Ok(first);
    }

    // One run with equal answers does not outweigh the first one.
    for _ in 1..MAX_ATTEMPTS {
        let later = attempt(&mut pair, sides, &saved).await?;
        if !later.differences.is_empty() {
            return Ok(later);
        }
    }
    Ok(first)
}

async fn attempt(
    pair: &mut Pair,
    sides: &[Side; 2],
    saved: &SavedDifference,
) -> Result<Comparison> {
    let SavedDifference {
        answer, operations, ..
    } = saved;
    let mut found = pair.mismatches(operations, Pace::Careful).await?;

    let mut comparison = Comparison::default();
    comparison.tally.sequences = 1;
    comparison.tally.failed = pair.have_both_failed().into();
    comparison.steps = Step::all(operations, pair.answers());

    let intended = Intended::between(sides);
    let ingredients = ingredients(operations);
    let is_saved = |mismatch: &Mismatch| Some(&mismatch.answer) == answer.as_ref();
    if !found.is_empty() {
        comparison.intended = intended.reasons_for(&ingredients);
    }
    found.retain(|mismatch| is_saved(mismatch) || !intended.ignores(&ingredients, mismatch));
    if pair.excuse_by_restart(operations, &mut found).await? {
        comparison.intended.insert(LIKE_A_RESTART.to_owned());
    }

    found.sort_by_key(|mismatch| (!is_saved(mismatch), mismatch.rank));
    let has_mismatches = !found.is_empty();

    for mismatch in found.into_iter().take(MAX_CONFIRMED) {
        let mut reported = comparison.differences.iter();
        if reported.any(|difference| difference.mismatch.answer == mismatch.answer) {
            continue;
        }
        let sequence = operations[..=mismatch.place].to_vec();
        let Some(difference) = pair.confirm(sequence, mismatch.clone()).await? else {
            continue;
        };

        comparison.differences.push(difference);
        if is_saved(&mismatch) {
            break;
        }
    }
    comparison.tally.unrepeatable = (has_mismatches && comparison.differences.is_empty()).into();
    Ok(comparison)
}
