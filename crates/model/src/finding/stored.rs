//! The form in which backups and repositories store findings, for `#[serde(with)]`. All other JSON has only their sentences.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::detail::Detail;
use super::list::Findings;
use super::place::Place;
use super::topics;
use super::value::Finding;

/// A finding as a file has it.
#[derive(Serialize, Deserialize)]
pub struct Entry {
    topic: String,
    #[serde(flatten)]
    place: Place,
    #[serde(skip_serializing_if = "Option::is_none")]
    detail: Option<Detail>,
    text: String,
}

impl From<&Finding> for Entry {
    fn from(finding: &Finding) -> Self {
        Self {
            topic: finding.topic.name().to_owned(),
            place: finding.place.clone(),
            detail: finding.detail,
            text: finding.text.clone(),
        }
    }
}

impl Entry {
    fn into_finding(self) -> Result<Finding, String> {
        let topic = topics::all().find(|topic| topic.name() == self.topic);
        let topic = topic.ok_or_else(|| format!("unknown topic {:?}", self.topic))?;
        Ok(Finding {
            place: self.place,
            detail: self.detail,
            ..Finding::new(topic, self.text)
        })
    }
}

/// Writes each finding as an object.
pub fn serialize<S: Serializer>(findings: &Findings, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_seq(findings.iter().map(Entry::from))
}

/// Reads what [`serialize`] has written. An unknown topic is damage, because a release that stores a new one raises the version.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Findings, D::Error> {
    let entries = Vec::<Entry>::deserialize(deserializer)?;
    let findings = entries.into_iter().map(Entry::into_finding);
    findings.collect::<Result<_, _>>().map_err(D::Error::custom)
}

/// The same for a list that a file may lack.
pub mod optional {
    use serde::{Deserializer, Serializer};

    use super::Findings;

    /// Writes each finding as an object.
    pub fn serialize<S: Serializer>(
        findings: &Option<Findings>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        match findings {
            Some(findings) => super::serialize(findings, serializer),
            None => serializer.serialize_none(),
        }
    }

    /// Reads a list that the file has.
    pub fn deserialize<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<Findings>, D::Error> {
        super::deserialize(deserializer).map(Some)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{json, value};

    use super::*;

    #[test]
    fn a_file_keeps_all_but_the_severity() {
        let finding = Finding::new(topics::JOBS_IN_TRANSIT, "reworded")
            .of_stream("shop/JOBS")
            .with(Detail::Listing);
        let findings = Findings::from_iter([finding]);

        let stored = serialize(&findings, value::Serializer).unwrap();

        let entry = json!({
            "topic": "jobs-in-transit", "account": "shop", "stream": "JOBS", "detail": "listing", "text": "reworded",
        });
        assert_eq!(stored, json!([entry]));
        assert_eq!(deserialize(stored).unwrap(), findings);
        assert_eq!(json!(findings), json!(["reworded"]));
    }

    #[test]
    fn an_unknown_topic_is_an_error() {
        let error = deserialize(json!([{ "topic": "jobs-in-transit!", "text": "" }])).unwrap_err();
        assert!(error.to_string().contains("unknown topic"), "{error}");
    }
}
