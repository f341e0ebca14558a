//! Draws the requests, the accident and the repair of one sequence.

use std::fmt;

use fastrand::Rng;
use lifeboat_compare::Operation;
use semver::Version;
use serde_json::{Value, json};

const BUCKET: &str = "KV_b";
const KEY_PREFIX: &str = "$KV.b.";
/// The fields of operations that have a subject, or several.
const SUBJECT_FIELDS: [&str; 11] = [
    "subject",
    "subjects",
    "filter",
    "filter_subject",
    "filter_subjects",
    "subjects_filter",
    "next_by_subj",
    "last_by_subj",
    "multi_last",
    "Nats-Expected-Last-Subject-Sequence-Subject",
    "Nats-Schedule-Target",
];
/// No client creates a bucket with these.
const NOT_IN_BUCKETS: [&str; 5] = [
    "retention",
    "subject_transform",
    "republish",
    "allow_msg_counter",
    "Nats-Incr",
];
const SUBJECTS: [&str; 5] = ["a", "b", "c", "a.>", "b.>"];
const KEYS: [&str; 6] = ["a", "b", "c", "a.x", "a.y", "b.x"];

#[derive(Debug, Clone)]
pub(super) enum Accident {
    Purge,
    PurgeOfSubject(Operation),
    DeletedKeys(Vec<Operation>),
    DeletedConsumer,
    /// The stream is deleted, and created again by this operation.
    Recreation(Operation),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Repair {
    KeepNewer,
    Republish,
    Keys,
    Consumer { may_reload: bool },
}

#[derive(Debug)]
pub(super) struct Story {
    pub(super) stream: &'static str,
    pub(super) before_backup: Vec<Operation>,
    pub(super) before_accident: Vec<Operation>,
    pub(super) accident: Accident,
    pub(super) before_repair: Vec<Operation>,
    pub(super) repair: Repair,
}

pub(crate) fn operation(fields: Value) -> Operation {
    serde_json::from_value(fields).unwrap()
}

pub(crate) fn kind_of(operation: &Operation) -> String {
    json!(operation)["do"].as_str().unwrap().to_owned()
}

impl Story {
    pub(super) fn draw(version: &Version, seed: u64, attempt: u64) -> Self {
        let kind = seed % 5;
        let mut rng = Rng::with_seed(seed ^ (attempt << 40));
        let is_bucket = kind == 2 || rng.u8(..6) == 0;
        let adapt = |drawn: Operation| if is_bucket { for_bucket(&drawn) } else { drawn };
        let draw = |rng: &mut Rng| lifeboat_compare::draw(version.clone(), rng.u64(..));

        let mut operations = draw(&mut rng);
        // The rest only reads the result, and would take the deliveries that the oracle looks for.
        let end = operations
            .iter()
            .position(|drawn| kind_of(drawn) == "read_all");
        operations.truncate(end.unwrap());
        let mut operations: Vec<_> = operations.into_iter().map(adapt).collect();
        let backup = rng
            .usize(operations.len() / 3..=operations.len() * 3 / 4)
            .max(1);
        let accident = rng.usize(backup..=backup.midpoint(operations.len()));
        let before_repair = operations.split_off(accident);
        let before_accident = operations.split_off(backup);

        let accident = match kind {
            0 => Accident::Purge,
            1 => {
                let filter = rng.choice(["a", "b", "a.>"]);
                Accident::PurgeOfSubject(adapt(operation(
                    json!({ "do": "purge", "filter": filter }),
                )))
            }
            2 => Accident::DeletedKeys(draw_deletions(&mut rng).into_iter().map(adapt).collect()),
            3 => Accident::DeletedConsumer,
            _ => Accident::Recreation(adapt(recreation(
                &operations[0],
                &draw(&mut rng)[0],
                &mut rng,
            ))),
        };
        Self {
            stream: if is_bucket { BUCKET } else { "S" },
            repair: match accident {
                Accident::DeletedKeys(_) => Repair::Keys,
                Accident::DeletedConsumer => Repair::Consumer {
                    may_reload: rng.bool(),
                },
                Accident::Purge | Accident::PurgeOfSubject(_) | Accident::Recreation(_) => {
                    if rng.u8(..3) == 0 {
                        Repair::Republish
                    } else {
                        Repair::KeepNewer
                    }
                }
            },
            before_backup: operations,
            before_accident,
            accident,
            before_repair,
        }
    }

    pub(super) fn is_bucket(&self) -> bool {
        self.stream == BUCKET
    }

    pub(super) fn title(&self) -> String {
        let accident = match self.accident {
            Accident::Purge => "purge",
            Accident::PurgeOfSubject(_) => "purge of a subject",
            Accident::DeletedKeys(_) => "deleted keys",
            Accident::DeletedConsumer => "deleted consumer",
            Accident::Recreation(_) => "stream created again",
        };
        format!("{accident}, {:?}", self.repair)
    }

    /// Whether an operation of one of these kinds follows the backup.
    pub(super) fn has_later(&self, kinds: &[&str]) -> bool {
        let mut later = self.before_accident.iter().chain(&self.before_repair);
        later.any(|later| kinds.contains(&&*kind_of(later)))
    }
}

/// Half of the new streams get other settings altogether, and the others get those in addition to their old ones.
fn recreation(original: &Operation, other: &Operation, rng: &mut Rng) -> Operation {
    let mut fields = if rng.bool() {
        json!(original)
    } else {
        json!({})
    };
    for (name, value) in json!(other).as_object().unwrap() {
        fields[name] = value.clone();
    }
    fields.as_object_mut().unwrap().remove("subjects");
    operation(fields)
}

fn draw_deletions(rng: &mut Rng) -> Vec<Operation> {
    let mut deletions = Vec::new();
    for key in KEYS {
        let mut fields =
            json!({ "do": "publish", "subject": key, "size": 0, "KV-Operation": "DEL" });
        match rng.u8(..3) {
            0 => continue,
            1 => {}
            _ => {
                fields["KV-Operation"] = json!("PURGE");
                fields["Nats-Rollup"] = json!("sub");
            }
        }
        deletions.push(operation(fields));
    }
    deletions
}

/// Makes the subjects of an operation keys.
fn for_bucket(drawn: &Operation) -> Operation {
    let mut fields = json!(drawn);
    if fields["do"] == "create_stream" {
        fields["subjects"] = json!(SUBJECTS);
        fields["allow_rollup_hdrs"] = json!(true);
        fields["deny_purge"] = json!(false);
        if fields["max_msgs_per_subject"].as_u64().is_none() {
            fields["max_msgs_per_subject"] = json!(3);
        }
    }
    let prefix = |subject: &mut Value| {
        *subject = json!(format!("{KEY_PREFIX}{}", subject.as_str().unwrap()))
    };
    for name in SUBJECT_FIELDS {
        match fields.get_mut(name) {
            Some(Value::Array(subjects)) => subjects.iter_mut().for_each(prefix),
            Some(subject) => prefix(subject),
            None => {}
        }
    }
    (fields.as_object_mut().unwrap()).retain(|name, _| !NOT_IN_BUCKETS.contains(&name.as_str()));
    operation(fields)
}

impl fmt::Display for Story {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let accident = match &self.accident {
            Accident::PurgeOfSubject(operation) | Accident::Recreation(operation) => {
                operation.to_string()
            }
            Accident::DeletedKeys(deletions) => json!(deletions).to_string(),
            Accident::Purge | Accident::DeletedConsumer => String::new(),
        };
        let parts = [
            (&self.before_backup, String::from("BACKUP")),
            (&self.before_accident, format!("ACCIDENT {accident}")),
            (&self.before_repair, self.title()),
        ];
        for (operations, end) in parts {
            let reads = ["get", "direct_get", "stream_info", "consumer_info"];
            for operation in operations
                .iter()
                .filter(|drawn| !reads.contains(&&*kind_of(drawn)))
            {
                writeln!(f, "  {operation}")?;
            }
            writeln!(f, "{end}")?;
        }
        Ok(())
    }
}
