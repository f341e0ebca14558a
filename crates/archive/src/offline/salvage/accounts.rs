//! Decides which account each source belongs to. The name of a stream is no evidence of that.
//!
//! A source that names no account joins an account with which one of its streams shares a message or the creation time.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::super::account::AccountFiles;
use super::super::error::{OfflineError, Result};
use super::forks::share_history;
use super::reading::survey;
use super::source::Source;
use crate::{ReadCallback, START_FILE};
use lifeboat_model::internal::Identity;
use lifeboat_model::internal::finding::{Findings, topics};

/// The account of the sources that neither name one nor share a message with one that does.
pub(super) const UNKNOWN_ACCOUNT: &str = "default";

/// The sources of each stream, by account and name.
pub(super) type Streams = BTreeMap<(String, String), Vec<Source>>;

/// Sorts sources by account and stream. If an account is `selected`, those of an unknown one belong to it.
pub(super) fn by_account(
    mut sources: Vec<Source>,
    selected: Option<&str>,
    findings: &mut Findings,
    on_read: Option<&ReadCallback>,
) -> Result<Streams> {
    match describe_systems(&sources) {
        Some(text) if selected.is_some() => findings.add(topics::SALVAGE_REMARK, text),
        Some(text) => {
            let reason = format!(
                "{text}; salvage them separately, or pass --account if one has replaced the other"
            );
            return Err(OfflineError::invalid("the sources", &reason));
        }
        None => {}
    }
    let has_selected = sources.iter().any(|one| one.account.as_deref() == selected);
    for (path, members) in groups(&sources) {
        let own = members.iter().find_map(|one| sources[*one].account.clone());
        let is_backup = members.iter().all(|one| !sources[*one].is_store);
        let account = match (own, selected) {
            (None, Some(selected)) => selected.to_owned(),
            // The backup may have been restored into the selected account.
            (Some(own), Some(selected)) if is_backup && own != selected => {
                if !has_selected || find_accounts(&sources, &members, on_read)?.contains(selected) {
                    selected.to_owned()
                } else {
                    findings.add(
                        topics::SALVAGE_REMARK,
                        format!("{} is of account {own}, and is not used", path.display()),
                    );
                    own
                }
            }
            (Some(own), _) => own,
            (None, None) => {
                let accounts = find_accounts(&sources, &members, on_read)?;
                let has_accounts = sources.iter().any(|one| one.account.is_some());
                findings.add_all(
                    topics::SALVAGE_REMARK,
                    (accounts.is_empty() && has_accounts).then(|| describe_unknown(&path)),
                );
                match choose(&path, accounts)? {
                    Some(account) => account,
                    None => continue,
                }
            }
        };
        for number in members {
            sources[number].account = Some(account.clone());
        }
    }
    let mut streams = Streams::new();
    for source in sources {
        let account = source.account.as_deref().unwrap_or(UNKNOWN_ACCOUNT);
        if selected.is_none_or(|selected| selected == account) {
            let key = (account.to_owned(), source.stream.clone());
            streams.entry(key).or_default().push(source);
        }
    }
    Ok(streams)
}

fn choose(path: &Path, mut accounts: BTreeSet<String>) -> Result<Option<String>> {
    if accounts.len() < 2 {
        return Ok(accounts.pop_first());
    }
    let names = Vec::from_iter(accounts).join(" and ");
    let reason = format!("it can belong to the accounts {names}; select one with --account");
    Err(OfflineError::invalid(path.display(), &reason))
}

fn describe_unknown(path: &Path) -> String {
    format!(
        "{} does not name its account, and shares no message with a source that does, so it is saved as account \
         {UNKNOWN_ACCOUNT}; to combine it with an account, pass --account",
        path.display()
    )
}

/// Describes backups whose accounts have one name, but are in other domains or clusters.
fn describe_systems(sources: &[Source]) -> Option<String> {
    let mut first = BTreeMap::new();
    let mut named = sources.iter().filter(|one| one.origin.account.is_some());
    named.find_map(|one| {
        let other: &Source = first.entry(&one.origin.account).or_insert(one);
        (one.origin.compare(&other.origin) == Identity::Another).then(|| {
            let [other, one] =
                [other, one].map(|own| format!("{} is of {}", own.path.display(), own.origin));
            format!("{other}, but {one}")
        })
    })
}

/// Returns the numbers of the sources that have one account, after their path. Only its record shows that a directory is the
/// backup of one account.
fn groups(sources: &[Source]) -> Vec<(PathBuf, Vec<usize>)> {
    let (mut groups, mut is_account) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::new());
    for (number, source) in sources.iter().enumerate() {
        let parent = source.path.parent().filter(|parent| {
            !source.is_store
                && *is_account.entry(*parent).or_insert_with(|| {
                    parent.join(START_FILE).is_file()
                        || AccountFiles::open(parent).is_ok_and(|files| files.record.is_some())
                })
        });
        let path = parent.unwrap_or(&source.path).to_owned();
        groups.entry(path).or_default().push(number);
    }
    let mut split = Vec::new();
    for (path, members) in groups {
        let accounts: BTreeSet<_> = members
            .iter()
            .filter_map(|one| sources[*one].account.as_ref())
            .collect();
        match accounts.len() {
            0 | 1 => split.push((path, members)),
            // A user has copied the backup of another account into it.
            _ => split.extend(
                members
                    .into_iter()
                    .map(|one| (sources[one].path.clone(), vec![one])),
            ),
        }
    }
    split
}

/// Returns the accounts of the other sources that share the history of a stream with one of these.
fn find_accounts(
    sources: &[Source],
    members: &[usize],
    on_read: Option<&ReadCallback>,
) -> Result<BTreeSet<String>> {
    let mut accounts = BTreeSet::new();
    for own in members.iter().map(|number| &sources[*number]) {
        for other in sources
            .iter()
            .filter(|one| one.stream == own.stream && one.account != own.account)
        {
            if let Some(account) = other
                .account
                .as_ref()
                .filter(|one| !accounts.contains(*one))
            {
                let pair = [
                    survey(own.clone(), on_read)?,
                    survey(other.clone(), on_read)?,
                ];
                accounts.extend(share_history(&pair)?.then(|| account.clone()));
            }
        }
    }
    Ok(accounts)
}
