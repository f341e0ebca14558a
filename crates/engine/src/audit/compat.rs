//! Finds the kind of a remark in a released type, which has only its text and can't get another field.

use super::facts::Unchecked;
use super::omission::{IN_BACKUP, REGROWN, STORAGE_LIMITS, UNDECIDED};

impl Unchecked {
    /// Whether a healthy system often gets this remark. That only decides which lines a short report prints first.
    #[doc(hidden)]
    pub fn is_routine(&self) -> bool {
        let phrases = [UNDECIDED, STORAGE_LIMITS, REGROWN];
        phrases.iter().any(|phrase| self.what.contains(phrase)) && !self.what.contains(IN_BACKUP)
    }
}
