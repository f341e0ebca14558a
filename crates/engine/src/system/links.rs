//! Checks the mirrors and sources that cross accounts before a restore.
//!
//! A mirror or source is not restored if its API prefix leads to another account than at the time of the backup.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};

use super::logins::Logins;
use super::planned::{ExistingLink, PlannedAccount, connect};
use crate::backup::{
    AccountPlan, Action, BackupError, BackupSpan, KeptLink, RestorePlan, Result, StreamBackup,
    Survivor, TargetAccount, UpstreamState, check_kept_links, check_linked_upstreams, readers_of,
    refuse_replaced_readers,
};
use crate::copies::{StreamKey, UpstreamName};
use crate::links::{CHECK_TIMEOUT, SearchBudget};
use crate::survey::{Imports, Survey, SystemConnection, find_imports};
use lifeboat_archive::internal::offline::AccountEntry;
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::finding::topics;

/// Checks that each prefix leads to the same account as at the backup.
pub(super) async fn check_imports(
    system: &SystemConnection,
    id: &str,
    entry: &AccountEntry,
    plan: &mut AccountPlan,
) -> Result<()> {
    let saved = BTreeSet::from_iter(entry.imports.iter().map(|one| (&*one.api, &*one.stream)));
    if saved.is_empty() {
        return Ok(());
    }
    let (connection, failed) = (
        &system.connection,
        BackupError::request("reading its imports"),
    );
    let imports = find_imports(
        connection,
        &system.roll_call,
        id,
        saved,
        connection.request_timeout(),
    )
    .await
    .map_err(failed)?;
    let lacks = plan.streams().filter_map(|copy| {
        let lack = imports.find_lacking(&copy.config)?;
        Some(format!("stream {} {lack}", copy.stream))
    });
    let lacks: Vec<String> = lacks.collect();
    plan.findings.add_all(topics::BROKEN_COPY, lacks);
    let imports = imports.streams;
    for saved in entry
        .imports
        .iter()
        .filter(|saved| !imports.contains(saved))
    {
        let upstream = UpstreamName {
            name: &saved.stream,
            api: Some(&saved.api),
        };
        let copies = plan
            .streams()
            .filter(|one| UpstreamName::all_of(&one.config).any(|own| own == upstream));
        for copy in Vec::from_iter(copies.map(|one| one.stream.clone())) {
            let (label, exporter) = (upstream.label(), &saved.account);
            match imports.iter().find(|one| (&one.api, &one.stream) == (&saved.api, &saved.stream)) {
                Some(other) => plan.reject(&copy, format!(
                    "it has copied {label} from account {exporter}, but these servers import that from account {}; correct the import",
                    other.account
                )),
                None => plan.findings.add(topics::BROKEN_COPY, format!(
                    "stream {copy} receives no new messages, because these servers do not import {label} from account {exporter}; add the import"
                )),
            }
        }
    }
    Ok(())
}

/// Finds the restored and the surviving copies that would skip or repeat messages of another account.
pub(super) async fn check_copies(
    system: &SystemConnection,
    logins: &Logins,
    survey: &Survey,
    span: &BackupSpan,
    accounts: &mut BTreeMap<String, PlannedAccount>,
) -> Result<()> {
    check_upstreams(system, logins, survey, span, accounts).await?;
    reject_replaced_readers(accounts);
    let restored = BTreeSet::from_iter(accounts.iter().flat_map(|(id, account)| {
        let sent = account.plan.streams().filter(|one| one.sends_messages());
        sent.map(move |one| StreamKey::new(id, &one.stream))
    }));
    reject_copies_of_refused(accounts);
    advance_consumers(accounts);
    let connection = &system.connection;
    let imports = Imports::read(connection, survey, connection.request_timeout()).await;
    if let Some(error) = imports.failures.values().next() {
        return Err(BackupError::request("reading the imports of the accounts")(
            error.clone(),
        ));
    }

    let links = ExistingLink::all(survey, &imports, &restored).into_iter();
    let (mut survivors, mut kept): (Vec<_>, Vec<_>) =
        links.partition(|link| restored.contains(&link.upstream));
    // The plan of an account has checked the survivors in that account.
    survivors.retain(|link| link.copy.upstream.api.is_some());
    kept.retain(|link| kept_backup(accounts, &link.upstream).is_some());

    // Only its messages show the position of a source, also in an account that is left out.
    let sources = survivors.iter().filter(|link| !link.copy.is_mirror());
    let ids = sources
        .chain(&kept)
        .map(|link| link.key.account.clone())
        .collect();
    let readers = connect(system, logins, accounts, ids).await;
    check_copies_of_kept(&kept, &readers, accounts).await;
    check_survivors(&survivors, &readers, accounts).await
}

/// Compares the backups of copies with the upstreams that the plans of their accounts have left out.
async fn check_upstreams(
    system: &SystemConnection,
    logins: &Logins,
    survey: &Survey,
    span: &BackupSpan,
    accounts: &mut BTreeMap<String, PlannedAccount>,
) -> Result<()> {
    let mut staying = BTreeSet::new();
    for account in accounts.values() {
        let open = account.plan.streams().flat_map(open_upstreams);
        staying.extend(open.filter_map(|name| name.key(&account.connection)));
    }
    let staying = (staying.into_iter()).filter(|key| survey.streams.contains_key(key));
    let ids = staying.map(|key| key.account).collect();
    let readers = connect(system, logins, accounts, ids).await;
    let (mut saved, mut copies) = (BTreeMap::new(), Vec::new());
    for (id, account) in accounts {
        let own_span = account.plan.span.clone();
        for (backup, plan) in account.plan.planned_mut() {
            let kept = plan.existing.as_ref().filter(|_| !plan.sends_messages());
            let end = kept.map_or(plan.last_sequence, |one| one.last_sequence);
            saved.insert(
                StreamKey::new(id, &plan.stream),
                (backup, end, plan.sends_messages()),
            );
            copies.push((&account.connection, own_span.clone(), backup, plan));
        }
    }
    let budget = &SearchBudget::new(CHECK_TIMEOUT);
    for (connection, own_span, backup, plan) in copies {
        let open = BTreeSet::from_iter(open_upstreams(plan).map(UpstreamName::header_key));
        let is_skipped = plan.action == Action::Skip;
        if is_skipped && !open.is_empty() {
            plan.report_doubts();
        }
        let state_of = |name: UpstreamName<'_>| {
            let key = (name.key(connection)).filter(|_| open.contains(&name.header_key()))?;
            let span = name.api.map_or(&own_span, |_| span);
            Some(match (saved.get(&key), survey.streams.get(&key)) {
                // It has survived, so its own messages are compared with that backup.
                (Some((_, _, true)), _) if is_skipped => return None,
                (Some(&(other, end, is_sent)), _) if is_sent || is_skipped => {
                    UpstreamState::restored((other, end), backup, span)
                }
                (_, Some(one)) => {
                    UpstreamState::of(one.info.clone(), readers.get(&key.account).cloned())
                }
                (_, None) => (survey.unseen()).map_or(UpstreamState::Absent, |servers| {
                    UpstreamState::Unknown(format!("it can be on {servers}"))
                }),
            })
        };
        check_linked_upstreams(backup, plan, state_of, budget).await?;
    }
    Ok(())
}

/// Returns the upstreams in other accounts. For a skipped copy, it returns all, so that a repeated restore does not hide what
/// the first has reported.
fn open_upstreams(plan: &RestorePlan) -> impl Iterator<Item = UpstreamName<'_>> {
    UpstreamName::all_of(&plan.config).filter(|name| match plan.action == Action::Skip {
        true => !plan.is_relinked(),
        false => name.api.is_some(),
    })
}

/// Moves the consumers through which restored copies read the queues of other accounts.
fn advance_consumers(accounts: &mut BTreeMap<String, PlannedAccount>) {
    let mut readers = BTreeMap::<_, Vec<_>>::new();
    for (id, account) in accounts.iter() {
        let all = account.plan.streams();
        let all = all.flat_map(|plan| readers_of(plan, Some(id.clone())));
        for (name, reader) in all.filter(|(name, _)| name.api.is_some()) {
            let key = name.key(&account.connection);
            readers.entry(key).or_default().push(reader);
        }
    }
    for (id, account) in accounts {
        for (_, plan) in account.plan.planned_mut() {
            let own = readers.remove(&Some(StreamKey::new(id, &plan.stream)));
            (own.iter().flatten()).for_each(|reader| plan.advance_consumer_of(reader));
        }
    }
}

/// Rejects the replacements that would cost jobs of a queue in another account.
fn reject_replaced_readers(accounts: &mut BTreeMap<String, PlannedAccount>) {
    let all = accounts.values_mut().flat_map(|account| {
        let connection = &account.connection;
        (account.plan.planned_mut()).map(move |(backup, plan)| (connection, backup, plan))
    });
    refuse_replaced_readers(&mut Vec::from_iter(all));
    for PlannedAccount { plan, .. } in accounts.values_mut() {
        let refused = plan.streams().filter(|plan| plan.has_obstacle());
        let refused = refused.map(|plan| (plan.stream.clone(), plan.refusals().join("; ")));
        for (stream, reasons) in Vec::from_iter(refused) {
            plan.reject(&stream, reasons);
        }
    }
}

/// The plan of an account knows only its own upstreams.
fn reject_copies_of_refused(accounts: &mut BTreeMap<String, PlannedAccount>) {
    let refused = BTreeSet::from_iter(accounts.iter().flat_map(|(id, account)| {
        (account.plan.not_restorable.keys()).map(move |name| StreamKey::new(id, name))
    }));
    for PlannedAccount {
        connection, plan, ..
    } in accounts.values_mut()
    {
        plan.reject_copies_of(|one| {
            one.key(connection)
                .is_some_and(|key| refused.contains(&key))
        });
    }
}

/// Returns the backup of a stream that exists, and is kept.
fn kept_backup<'a>(
    accounts: &'a BTreeMap<String, PlannedAccount>,
    key: &StreamKey,
) -> Option<&'a StreamBackup> {
    accounts.get(&key.account)?.plan.kept(&key.name)
}

/// Checks the copies that stay, and whose upstreams are kept. The remarks go to the accounts of the upstreams.
async fn check_copies_of_kept(
    links: &[ExistingLink<'_>],
    readers: &BTreeMap<String, Connection>,
    accounts: &mut BTreeMap<String, PlannedAccount>,
) {
    let (mut ids, mut kept) = (Vec::new(), Vec::new());
    for link in links {
        if let Some(upstream_backup) = kept_backup(accounts, &link.upstream) {
            ids.push(&link.upstream.account);
            kept.push(KeptLink {
                copy: link.copy_with(readers),
                // `check_upstreams` has compared the two backups.
                copy_backup: kept_backup(accounts, link.key),
                upstream_login: &accounts[&link.upstream.account].connection,
                upstream_backup,
            });
        }
    }

    for (id, remark) in ids.into_iter().zip(check_kept_links(&kept).await) {
        if let Some((account, remark)) = accounts.get_mut(id).zip(remark) {
            account.plan.findings.push(remark);
        }
    }
}

/// Checks the copies that stay, and whose upstreams in other accounts are restored.
async fn check_survivors(
    links: &[ExistingLink<'_>],
    readers: &BTreeMap<String, Connection>,
    accounts: &mut BTreeMap<String, PlannedAccount>,
) -> Result<()> {
    let (budget, mut targets) = (&SearchBudget::new(CHECK_TIMEOUT), BTreeMap::new());
    for link in links {
        let Some(account) = accounts.get_mut(&link.upstream.account) else {
            continue;
        };
        let target = match targets.entry(&link.upstream.account) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => new.insert(TargetAccount::fetch(&account.connection).await?),
        };

        let mut restored = account.plan.restored_mut().into_iter();
        if let Some((backup, plan)) = restored.find(|(_, plan)| plan.stream == link.upstream.name) {
            let survivor = Survivor {
                target,
                backup,
                plan,
                copy: link.copy_with(readers),
            };
            let survival = survivor.check(budget).await;
            plan.add_survivor(survival);
        }
    }
    Ok(())
}
