//! The accounts in the backup of a system. Their streams are called `ACCOUNT/STREAM`.

use serde_json::{Map, Value};

use lifeboat_archive::internal::offline::{ImportedStream, SystemRecord, short_hash};
use lifeboat_model::internal::copy_configs;

/// An account that the temporary cluster gets.
#[derive(Debug)]
pub(super) struct AccountInput {
    pub(super) name: String,
    /// Its name on that cluster.
    pub(super) alias: String,
    /// The streams that it imports, each with the name of its account.
    imports: Vec<(ImportedStream, String)>,
}

/// A mirror or a source.
pub(super) struct Link {
    /// The upstream, as the test names it.
    pub(super) upstream: String,
    /// How the messages of the copy name it.
    pub(super) key: String,
    pub(super) config: Value,
}

impl AccountInput {
    pub(super) fn new(record: &SystemRecord, id: &str) -> Self {
        let name_of = |id: &str| {
            record
                .accounts
                .get(id)
                .map_or(id, |one| &one.name)
                .to_owned()
        };
        let imports = record
            .accounts
            .get(id)
            .into_iter()
            .flat_map(|one| &one.imports);
        // The limits of a server configuration apply by name, but servers and the harness reserve some names.
        let is_free = id != "SYS"
            && id
                .chars()
                .all(|one| one.is_ascii_alphanumeric() || "_-".contains(one));
        Self {
            name: name_of(id),
            alias: if is_free {
                id.to_owned()
            } else {
                format!("ACCOUNT_{}", short_hash(id))
            },
            imports: imports
                .filter(|one| one.account != id)
                .map(|one| (one.clone(), name_of(&one.account)))
                .collect(),
        }
    }
}

/// Returns the name of a stream without its account. No stream has a slash in its name.
pub(super) fn stream_name(label: &str) -> &str {
    label.rsplit('/').next().unwrap_or(label)
}

/// Returns the links of a stream whose upstreams can be in its backup.
pub(super) fn links(account: Option<&AccountInput>, config: &Map<String, Value>) -> Vec<Link> {
    let links = copy_configs(config).filter_map(|config| {
        let name = config["name"].as_str()?;
        let (owner, key) = match config["external"]["api"].as_str() {
            Some(api) => {
                let (_, exporter) = account?
                    .imports
                    .iter()
                    .find(|(one, _)| one.api == api && one.stream == name)?;
                (Some(exporter), format!("{name}:{}", short_hash(api)))
            }
            None => (account.map(|own| &own.name), name.to_owned()),
        };
        let upstream = owner.map_or_else(|| name.to_owned(), |owner| format!("{owner}/{name}"));
        Some(Link {
            upstream,
            key,
            config: config.clone(),
        })
    });
    links.collect()
}
