//! The judgement of one stream, with what the plan has to do for it.

use std::collections::BTreeMap;

use super::outage::{Basis, Need};
use super::result::{Case, Condition};
use super::situation::Situation;
use lifeboat_engine::internal::copies::StreamKey;
use lifeboat_engine::internal::losses::Backup;
use lifeboat_engine::internal::survey::Placement;
use lifeboat_model::internal::finding::Severity;

pub(crate) type Diagnoses = BTreeMap<StreamKey, Diagnosis>;

#[derive(Debug)]
pub(crate) struct Diagnosis {
    pub(crate) case: Case,
    pub(crate) detail: String,
    pub(crate) missing: Vec<Condition>,
    pub(crate) backup: Option<Backup>,
    pub(crate) need: Need,
    /// The servers to restart or to salvage for that need.
    pub(crate) nodes: Vec<String>,
    /// The backup that shows what it lacks.
    pub(crate) evidence: Option<Backup>,
    /// The names with which `lifeboat accept` records it as intended.
    pub(crate) acceptances: Vec<String>,
    /// The patterns of `--accept` for what no backup shows, so that no place can record it.
    pub(crate) dismissals: Vec<String>,
    /// Of the disks to salvage, the one whose history counts.
    pub(crate) preferred_disk: Option<String>,
    /// The kind and the number of the servers that it lacks.
    pub(crate) new_nodes: Option<(Placement, usize)>,
}

impl Diagnosis {
    pub(crate) fn new(case: Case, detail: impl Into<String>) -> Self {
        Self {
            case,
            detail: detail.into(),
            missing: Vec::new(),
            backup: None,
            need: if case == Case::Unknown {
                Need::Attention
            } else {
                Need::Nothing
            },
            nodes: Vec::new(),
            evidence: None,
            acceptances: Vec::new(),
            dismissals: Vec::new(),
            preferred_disk: None,
            new_nodes: None,
        }
    }

    pub(crate) fn salvage<'a>(
        basis: Basis,
        disks: impl IntoIterator<Item = &'a String>,
        detail: impl Into<String>,
    ) -> Self {
        Self::new(Case::NeedsSalvage, detail).needing(Need::Salvage(basis), disks)
    }

    pub(crate) fn salvaged_disks(&self) -> Option<&[String]> {
        matches!(self.need, Need::Salvage(_)).then_some(&self.nodes)
    }

    pub(crate) fn needing<'a>(
        self,
        need: Need,
        nodes: impl IntoIterator<Item = &'a String>,
    ) -> Self {
        Self {
            need,
            nodes: nodes.into_iter().cloned().collect(),
            ..self
        }
    }

    pub(crate) fn blocked(condition: Condition, detail: impl Into<String>) -> Self {
        Self {
            missing: vec![condition],
            ..Self::new(Case::Blocked, detail)
        }
    }

    /// Whether its loss is certain, and the user has to say whether it was intended.
    pub(crate) fn needs_choice(&self, situation: &Situation, key: &StreamKey) -> bool {
        let choices = [Need::Choice, Need::Positions, Need::Acceptance];
        let mut absences = situation.absences.get(key).into_iter().flatten();
        self.case == Case::Unknown
            && choices.contains(&self.need)
            && absences.any(|absence| absence.severity == Severity::Critical)
    }

    pub(crate) fn with_new_nodes(mut self, placement: Placement, number: usize) -> Self {
        if number > 0 {
            self.missing.push(Condition::SpareNode);
            self.new_nodes = Some((placement, number));
        }
        self
    }
}

pub(crate) fn list<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    lifeboat_model::internal::list_first(10, names)
}
