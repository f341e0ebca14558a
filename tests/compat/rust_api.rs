//! A program that uses the modules and names of release 1b3dcf3.

#![expect(deprecated, reason = "these are the tests of the old names")]

use lifeboat::archive::{Archive, Form, Level, Survey};
use lifeboat::backup::{self, RestoreOptions, StreamBackup};
use lifeboat::exit::Exit;
use lifeboat::judge::{FindingKind, Judgement, Rules, judge, write_gap};
use lifeboat::ledger::{Event, Ledger, LossScope, Stamped, read_ledger};
use lifeboat::model::{TestResult, Verdict as RunVerdict};
use lifeboat::offline::{ConvertOptions, Look, Verdict, convert, verify};
use lifeboat::scenario::Catalog;
use lifeboat::{audit, page};
use serde_json::json;

use crate::support::context::TestContext;

#[tokio::test(flavor = "multi_thread")]
async fn old_modules_read_convert_and_plan_a_backup() {
    let context = TestContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    context.publish_bulk("S", 5, 100).await;
    let (path, target) = (context.path("backup"), context.path("converted"));
    let _saved = (context.call(&["backup", "stream", "S", path.to_str().unwrap()])).expect_code(0);

    let look = Look::at(&path).unwrap();
    let report = verify(&look, Level::Content, None).unwrap();
    assert_eq!(report.result, Verdict::Sound);
    let options = ConvertOptions {
        format: Form::Tar,
        rename: None,
        config: None,
        file_storage: false,
    };
    let converted = convert(&look, &target, &options, None).unwrap();
    assert_eq!((converted.manifest.messages, converted.lacks.len()), (5, 0));
    let archive = Archive::open(&converted.directory.join("stream.tar.s2")).unwrap();
    let survey: Survey = archive.survey(Level::Content).unwrap();
    assert_eq!(survey.last_sequence, 5);
    let found = audit::find_backups(std::slice::from_ref(&path)).unwrap();
    assert_eq!(found.newest["S"].messages, 5);

    let connection = &context.connection;
    let within = std::time::Duration::from_secs(30);
    backup::remove_stream(connection, "S", within)
        .await
        .unwrap();
    let saved = StreamBackup::open(&path).await.unwrap();
    let options = RestoreOptions::default();
    let plan = backup::plan_restore(connection, &saved, &options)
        .await
        .unwrap();
    assert_eq!((plan.action, plan.messages), (backup::Action::Create, 5));
}

#[test]
fn old_modules_write_and_check_a_history() {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("history");
    let ledger = Ledger::create(&path).unwrap();
    ledger.record(Event::Recovered { stream: "S".into() });
    ledger.flush().unwrap();
    let events: Vec<Stamped> = read_ledger(&path).unwrap();
    assert_eq!(events.len(), 1);
    let rules = Rules {
        lost: LossScope::Nothing,
        recovery_time: None,
        write_outage: None,
        min_acknowledged: 0,
        streams: [].into(),
    };
    let judgement: Judgement = judge(&rules, &events);
    assert_eq!(judgement.findings[0].kind, FindingKind::NotChecked);
    assert!(write_gap(&events).is_none());
    assert!(page::page_of(&directory.path().join("missing")).is_err());
}

#[test]
fn old_variants_and_methods_are_the_current_ones() {
    assert_eq!(Exit::Broken as u8, 10);
    assert_eq!(backup::IfExists::Refuse, backup::IfExists::Fail);
    assert_eq!(FindingKind::LostHole.id(), "lost-middle");
    // The match is exhaustive.
    let passed = [TestResult::Pass, TestResult::Fail].map(|result| match result {
        RunVerdict::Held => true,
        TestResult::Broken | TestResult::Inconclusive => false,
    });
    assert_eq!(passed, [true, false]);
    let catalog = Catalog::built_in().unwrap();
    let core: Vec<_> = catalog.core().map(|source| source.group()).collect();
    assert!(!core.is_empty() && core.iter().all(|group| *group == "core"));
}
