//! Stores a situation as JSON.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::situation::Situation;
use lifeboat_engine::internal::copies::StreamKey;
use lifeboat_engine::internal::losses::{Absence, AbsenceKind, Backup, Extent};

const FILE: &str = "situation.json";
/// Stands for the directory of the recording, which also has its backup.
const DIRECTORY: &str = "$DIRECTORY";

#[derive(Serialize, Deserialize)]
pub(super) struct Recording {
    situation: Situation,
    absences: BTreeMap<StreamKey, Vec<RecordedAbsence>>,
}

/// The JSON of an [`Absence`] is released, and lacks its evidence.
#[derive(Serialize, Deserialize)]
struct RecordedAbsence {
    extent: Extent,
    kind: AbsenceKind,
    consumer: Option<String>,
    detail: String,
    evidence: Option<(Backup, String)>,
    ack_floor: Option<u64>,
    may_be_finished: bool,
}

impl Recording {
    /// Writes a situation whose paths are in `scratch`.
    pub(super) fn write(mut situation: Situation, scratch: &Path, directory: &Path) {
        // The audit needs three surveys. The others only make the file large.
        let between = &mut situation.observed.between;
        between.drain(..between.len().saturating_sub(1));
        let absences = std::mem::take(&mut situation.absences).into_iter();
        let absences =
            absences.map(|(key, all)| (key, all.into_iter().map(RecordedAbsence::of).collect()));

        let absences = absences.collect();
        let text = serde_json::to_string(&Self {
            situation,
            absences,
        })
        .unwrap();
        fs::write(
            directory.join(FILE),
            text.replace(scratch.to_str().unwrap(), DIRECTORY) + "\n",
        )
        .unwrap();
    }

    pub(super) fn read(directory: &Path) -> Situation {
        let text = fs::read_to_string(directory.join(FILE)).unwrap();
        let text = text.replace(DIRECTORY, directory.to_str().unwrap());
        let Self {
            mut situation,
            absences,
        } = serde_json::from_str(&text).unwrap();

        for (key, recorded) in absences {
            let all = recorded
                .into_iter()
                .map(|absence| absence.of_stream(&key.name))
                .collect();
            situation.absences.insert(key, all);
        }
        situation
    }
}

impl RecordedAbsence {
    fn of(absence: Absence) -> Self {
        Self {
            extent: absence.extent,
            kind: absence.kind,
            consumer: absence.consumer,
            detail: absence.detail,
            evidence: absence.evidence,
            ack_floor: absence.ack_floor,
            may_be_finished: absence.may_be_finished,
        }
    }

    fn of_stream(self, stream: &str) -> Absence {
        let mut absence = Absence::new(self.kind, stream, self.detail);
        absence.extent = self.extent;
        absence.consumer = self.consumer;
        absence.evidence = self.evidence;
        absence.ack_floor = self.ack_floor;
        absence.may_be_finished = self.may_be_finished;
        absence
    }
}
