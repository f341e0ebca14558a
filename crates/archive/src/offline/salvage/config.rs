//! Chooses the configuration of a stream: the given one, or that of the newest source.
//!
//! The newest source has the highest last sequence and, among those, the furthest consumers. If two such sources have
//! different configurations, the time of the backup or file decides, and a note names the fields.

use std::cmp::Reverse;
use std::path::Path;
use std::time::UNIX_EPOCH;

use serde_json::{Map, Value};

use super::options::SalvageOptions;
use super::plan::Plan;
use super::report::SalvagedStream;
use super::source::name_of;
use super::survey::Survey;
use crate::StreamMeta;
use crate::block_archive::config_path;
use lifeboat_model::internal::finding::topics;
use lifeboat_model::internal::{count, parse_time_ns, stream_differences};

/// Where the configuration comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place<'a> {
    Given,
    Newest,
    Older(&'a Path),
}

pub(super) struct ChosenConfig<'a> {
    pub(super) meta: StreamMeta,
    place: Place<'a>,
    /// Set if a source that is not known to be older has another one.
    doubt: Option<String>,
}

fn config_of(survey: &Survey) -> Option<&Map<String, Value>> {
    let source = &survey.source;
    let saved =
        |is_intact| (source.backup.config()).filter(|_| source.has_intact_metadata() == is_intact);
    let archived = survey.meta.as_ref().map(|meta| &meta.config);
    (saved(Some(true)).or(archived).or(saved(None)))
        .filter(|own| name_of(own) == Some(&source.stream))
}

/// Returns a time at which a source had its configuration. A copy can have changed that of a file.
fn written_ns(survey: &Survey) -> Option<u128> {
    let source = &survey.source;
    if let Some(manifest) = &source.backup.manifest {
        return parse_time_ns(&manifest.taken_at)?.try_into().ok();
    }
    let modified = config_path(&source.path).metadata().ok()?.modified();
    Some(modified.ok()?.duration_since(UNIX_EPOCH).ok()?.as_nanos())
}

impl<'a> ChosenConfig<'a> {
    /// `newest` has the newest source first.
    pub(super) fn find(
        name: &str,
        newest: &[&'a Survey],
        options: &SalvageOptions,
    ) -> Option<Self> {
        let mut found: Vec<_> = (newest
            .iter()
            .filter_map(|one| Some((*one, config_of(one)?))))
        .collect();
        found.sort_by_cached_key(|(one, _)| {
            (
                Reverse(one.age()),
                one.source.rank.unwrap_or(usize::MAX),
                Reverse(written_ns(one)),
            )
        });
        let (mut config, place, doubt) = match options
            .configs
            .iter()
            .find(|one| name_of(one) == Some(name))
        {
            Some(given) => (given.clone(), Place::Given, None),
            None => {
                let (first, config) = *found.first()?;
                let place = match first.last >= newest[0].last {
                    true => Place::Newest,
                    false => Place::Older(&first.source.path),
                };
                (config.clone(), place, describe_doubt(&found))
            }
        };
        // A user can pass a `meta.inf`.
        config.shift_remove("Created");
        let created = (newest.iter()).find_map(|survey| survey.meta.as_ref()?.created.clone());
        let name = name.to_owned();
        let meta = StreamMeta {
            name,
            config,
            created,
        };
        Some(Self { meta, place, doubt })
    }

    /// Whether it is that of the newest source.
    pub(super) fn is_newest(&self) -> bool {
        self.place == Place::Newest
    }

    /// Adds the choice to a report.
    pub(super) fn describe(&self, report: &mut SalvagedStream, plan: &Plan) {
        let messages = count(plan.evicted, "message");
        report
            .findings
            .add_all(topics::SALVAGE_REMARK, self.doubt.clone());
        match self.place {
            Place::Older(path) if plan.evicted > 0 => {
                let text = format!(
                    "the limits in the older configuration of {} leave out {messages}; if they were raised since, pass --config",
                    path.display()
                );
                report.add(topics::NOT_SALVAGED, text);
            }
            Place::Older(path) => {
                let text = format!("the configuration is the older one of {}", path.display());
                report.add(topics::SALVAGE_REMARK, text);
            }
            // A current index shows that the stream still had them.
            Place::Given if plan.evicted > 0 && plan.is_exact => {
                let text = format!("the limits of --config leave out {messages}");
                report.add(topics::NOT_SALVAGED, text);
            }
            Place::Given if plan.evicted > 0 => {
                let text = format!(
                    "with the limits of --config, the stream had already evicted {messages}"
                );
                report.add(topics::SALVAGE_REMARK, text);
            }
            Place::Given | Place::Newest => {}
        }
    }
}

fn describe_doubt(found: &[(&Survey, &Map<String, Value>)]) -> Option<String> {
    let ((first, config), rest) = found.split_first()?;
    let mut peers = rest.iter().filter(|(one, _)| one.age() == first.age());
    peers.find_map(|(other, own)| {
        let fields: Vec<_> = stream_differences(config, own).into_iter().map(|one| one.field).collect();
        (!fields.is_empty()).then(|| {
            format!(
                "the configuration of {} is used; that of {} differs in {}, and its messages do not show that it is \
                 older; choose with --prefer",
                first.source.path.display(),
                other.source.path.display(),
                fields.join(", ")
            )
        })
    })
}
