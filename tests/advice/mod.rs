//! Follows the advice of messages and pages on real servers. The cases are in `lifeboat_tests.advice`.

use std::fs;

use crate::support::{root, run_python};

/// Each case runs on the versions after its name.
macro_rules! versioned_cases {
    ($module:ident: $($(#[$attribute:meta])* $case:ident: $($version:literal)+,)*) => {
        $(#[test]
        $(#[$attribute])*
        fn $case() {
            $(run_python(concat!("advice.run ", stringify!($module), " ", stringify!($case), " ", $version));)+
        })*
    };
}

versioned_cases! {
    commands:
    #[ignore = "slow"]
    removal_logs_in_as_the_system_user: "2.15.1",
    #[ignore = "slow"]
    consumer_is_moved_in_its_own_domain: "2.12.8" "2.15.1",
    variables_lead_no_restore_to_another_account: "2.15.1",
    context_keeps_the_variable_that_it_reads: "2.15.1",
}

versioned_cases! {
    pages:
    #[ignore = "slow"]
    leaf_page_keeps_the_live_stream: "2.12.8" "2.15.1",
    #[ignore = "slow"]
    lost_node_is_removed_after_a_restart: "2.15.1",
    #[ignore = "slow"]
    meta_group_is_rescued: "2.15.1",
    #[ignore = "slow"]
    system_page_restores_jwts_and_streams: "2.15.1",
    one_message_is_put_back: "2.15.1",
    keys_and_objects_are_put_back: "2.15.1",
}

versioned_cases! {
    copies:
    #[ignore = "slow"]
    mirror_that_is_ahead_is_saved_and_created_again: "2.12.8" "2.15.1",
    #[ignore = "slow"]
    source_gets_its_start_before_the_restore: "2.15.1",
    #[ignore = "slow"]
    source_in_another_domain_gets_its_start: "2.15.1",
    copy_of_another_history_is_saved_and_created_again: "2.15.1",
    #[ignore = "slow"]
    source_is_restored_with_another_filter: "2.12.8" "2.15.1",
    #[ignore = "slow"]
    source_of_a_bucket_gets_other_transforms: "2.12.8",
    #[ignore = "slow"]
    holding_consumer_is_deleted_without_a_loss: "2.12.8" "2.15.1",
    #[ignore = "slow"]
    damaged_mirror_is_copied_and_created_again: "2.12.8",
}

versioned_cases! {
    consumers:
    #[ignore = "slow"]
    consumer_that_is_ahead_gets_the_skipped_messages: "2.12.8",
    #[ignore = "slow"]
    worker_that_is_ahead_is_replaced_without_a_loss: "2.12.8",
    lost_consumer_returns_to_its_position: "2.15.1",
    #[ignore = "slow"]
    refused_positions_apply_after_a_restore: "2.15.1",
}

versioned_cases! {
    settings:
    #[ignore = "slow"]
    queue_is_restored_with_limits_retention: "2.10.26" "2.12.8" "2.15.1",
    #[ignore = "slow"]
    stream_becomes_a_queue_as_advised: "2.12.8" "2.15.1",
    #[ignore = "slow"]
    limits_are_lowered_after_the_restore: "2.12.8" "2.15.1",
    #[ignore = "slow"]
    harmless_settings_are_not_refused: "2.10.26" "2.12.8" "2.15.1",
    #[ignore = "slow"]
    expired_messages_return_without_max_age: "2.15.1",
    #[ignore = "slow"]
    large_message_fits_as_advised: "2.15.1",
    #[ignore = "slow"]
    stream_fits_a_smaller_server_as_advised: "2.15.1",
    #[ignore = "slow"]
    stream_without_a_way_back_is_replaced_once_it_has_room: "2.15.1",
}

versioned_cases! {
    accounts:
    #[ignore = "slow"]
    full_account_gets_a_higher_limit: "2.15.1",
    #[ignore = "slow"]
    added_import_lets_copies_follow: "2.15.1",
    #[ignore = "slow"]
    corrected_jwt_brings_the_streams_back: "2.15.1",
}

versioned_cases! {
    damage:
    #[ignore = "slow"]
    damaged_replica_is_moved_aside: "2.15.1",
    #[ignore = "slow"]
    only_replica_is_salvaged_before_its_deletion: "2.15.1",
}

fn read_all(pattern: &str) -> String {
    let paths = glob::glob(root().join(pattern).to_str().unwrap()).unwrap();
    let texts = paths.map(|path| fs::read_to_string(path.unwrap()).unwrap());
    texts.collect()
}

#[test]
fn table_names_only_tests_that_exist() {
    let (table, sources) = (
        read_all("tests/advice/README.md"),
        read_all("tests/**/*.rs") + &read_all("tests/python/lifeboat_tests/commands/**/*.py"),
    );
    let cells = table.lines().filter_map(|row| row.split('|').nth(2));
    let names: Vec<_> = cells
        .flat_map(|cell| cell.split('`').skip(1).step_by(2))
        .collect();
    assert!(!names.is_empty());
    for name in names {
        let is_declared = |end| sources.contains(&format!(" {name}{end}"));
        assert!(
            ['(', ',', ':'].into_iter().any(is_declared),
            "no test is named {name}"
        );
    }
}

#[test]
fn every_case_is_in_the_table() {
    let table = read_all("tests/advice/README.md");
    let sources = read_all("tests/python/lifeboat_tests/advice/*.py");
    for function in sources.split("\n\nasync def ").skip(1) {
        let (name, rest) = function.split_once('(').unwrap();
        let is_case = rest.trim_start().starts_with("path: Path, version: str");
        assert!(
            !is_case || table.contains(&format!("`{name}`")),
            "add {name} to tests/advice/README.md"
        );
    }
}
