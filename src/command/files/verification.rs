//! Prints what reading a backup has shown, for `verify` and `info`.

use lifeboat_archive::internal::offline::VerifyResult;
use lifeboat_model::internal::finding::{Findings, Kind};
use serde_json::Value;

use crate::cli::{Allow, Output};
use crate::command::Outcome;
use crate::command::conclusion::Conclusion;
use crate::command::output::{print_result, with_notes};
use crate::exit::Exit;

pub(super) struct Verification {
    pub(super) result: VerifyResult,
    pub(super) findings: Findings,
    pub(super) json: Value,
    /// It states the result itself.
    pub(super) text: String,
}

impl Verification {
    /// Damage is no finding, because it can't be allowed.
    pub(super) fn print(self, output: &Output, allow: &Allow) -> Outcome {
        let allowances = allow.allowances();
        let conclusion = Conclusion::new(&self.findings, &allowances);
        let json = with_notes(self.json, &self.findings.texts(Kind::Information));
        print_result(output.json, || conclusion.add_to(json), || self.text)?;
        let exit = conclusion.report();
        Ok(match self.result {
            VerifyResult::Damaged => Exit::Damaged,
            VerifyResult::Unsupported => Exit::Unsupported,
            VerifyResult::Sound | VerifyResult::Incomplete => exit,
        })
    }
}
