//! The exports and imports with which an account copies streams of another one.

use std::collections::BTreeSet;

/// The subjects on which a mirror or source responds to flow control. From 2.14 on, these responses also acknowledge
/// the messages of a work queue.
const FLOW_CONTROL: &str = "$JS.FC.>";

/// One subject that an account imports. The other account exports it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Import {
    pub(crate) importer: String,
    pub(crate) exporter: String,
    /// `service` or `stream`.
    pub(crate) kind: &'static str,
    /// The subject in the exporter.
    pub(crate) subject: String,
    /// The subject in the importer.
    pub(crate) local: String,
}

/// The imports of all accounts.
#[derive(Debug, Clone, Default)]
pub(crate) struct Imports(BTreeSet<Import>);

impl Imports {
    /// Adds the requests and deliveries with which `copier` mirrors and sources the streams of `owner`.
    pub(crate) fn add_streams(&mut self, copier: &str, owner: &str, api: &str, deliver: &str) {
        let mut add = |kind, subject: &str, local: &str| {
            self.0.insert(Import {
                importer: copier.to_owned(),
                exporter: owner.to_owned(),
                kind,
                subject: subject.to_owned(),
                local: local.to_owned(),
            });
        };
        let consumers = format!("{}.CONSUMER.>", api.trim_end_matches('.'));
        add("service", "$JS.API.CONSUMER.>", &consumers);
        let prefixes = match deliver.trim_end_matches('.') {
            "" => vec!["$JS.M", "$JS.S"],
            prefix => vec![prefix],
        };
        for prefix in prefixes {
            let deliveries = format!("{prefix}.>");
            add("stream", &deliveries, &deliveries);
        }
    }

    /// Adds the imports that carry the responses to flow control from each copier to the owner of the stream.
    ///
    /// Either the copier imports a service, or the owner a stream. Servers reject a cycle of imports of one kind, and
    /// 2.10 also two imports of one service (measured). So the usual service is used where neither can happen.
    pub(crate) fn with_flow_control(mut self) -> Self {
        let responses = self.0.iter().map(|link| {
            let (copier, owner) = (link.importer.clone(), link.exporter.clone());
            let is_service = match self.reaches(&owner, &copier) {
                true => copier < owner,
                false => self.of(&copier).all(|one| one.exporter == owner),
            };
            let (kind, importer, exporter) = match is_service {
                true => ("service", copier, owner),
                false => ("stream", owner, copier),
            };
            let (subject, local) = (FLOW_CONTROL.to_owned(), FLOW_CONTROL.to_owned());
            Import {
                importer,
                exporter,
                kind,
                subject,
                local,
            }
        });
        let responses: Vec<_> = responses.collect();
        self.0.extend(responses);
        self
    }

    /// Whether a chain of imports leads from one account to another.
    fn reaches(&self, from: &str, to: &str) -> bool {
        let (mut reached, mut open) = (BTreeSet::new(), vec![from]);
        while let Some(account) = open.pop() {
            let exporters = self.of(account).map(|one| &*one.exporter);
            open.extend(exporters.filter(|exporter| reached.insert(*exporter)));
        }
        reached.contains(to)
    }

    /// Returns the imports of an account.
    pub(crate) fn of(&self, account: &str) -> impl Iterator<Item = &Import> {
        self.0.iter().filter(move |one| one.importer == account)
    }

    /// Returns the kind and the subject of each export of an account.
    pub(crate) fn exports_of(&self, account: &str) -> BTreeSet<(&str, &str)> {
        let exported = self.0.iter().filter(|one| one.exporter == account);
        exported.map(|one| (one.kind, &*one.subject)).collect()
    }

    /// Returns an account that imports or exports, but is not one of these.
    pub(crate) fn find_unknown(&self, accounts: &[String]) -> Option<&String> {
        let mut named = self.0.iter().flat_map(|one| [&one.importer, &one.exporter]);
        named.find(|name| !accounts.contains(name))
    }
}
