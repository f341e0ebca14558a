//! The defaults of audits and triages.

cases! {
    evidence:
    purge_is_found_by_the_slowest_consumer,
    work_of_a_fast_and_a_slow_consumer_is_no_loss,
    lowered_limit_is_a_loss_once_it_removes_messages,
    shorter_history_is_a_loss_and_a_longer_one_is_not,
    purge_of_a_subject_is_counted_exactly,
    purge_of_unsaved_messages_is_a_lower_bound,
    creation_time_that_a_restart_has_moved_is_no_incident,
    bucket_that_was_created_again_is_an_incident,
}

cases! {
    alarms:
    small_loss_fails_the_audit_until_it_is_allowed,
    lost_consumer_and_lost_position_fail_the_audit,
    loss_that_a_reset_explains_is_inconclusive,
    further_loss_of_a_queue_is_not_accepted,
    further_loss_of_a_bucket_is_not_accepted,
    old_backup_with_newer_messages_is_stale,
    #[ignore = "slow"]
    missing_replica_fails_the_audit_on_three_nodes,
    #[ignore = "slow"]
    replica_that_is_not_built_is_inconclusive_on_three_nodes,
    #[ignore = "slow"]
    full_stream_is_blocked_and_full_queue_is_unknown,
    #[ignore = "slow"]
    full_tier_is_found_on_three_nodes,
    #[ignore = "slow"]
    stuck_source_is_found_beside_other_traffic,
}

cases! {
    gaps:
    #[ignore = "slow"]
    missing_login_is_a_gap_after_a_restart,
    missing_backups_are_a_gap,
    denied_read_is_a_gap,
    #[ignore = "slow"]
    rollback_is_found_behind_ten_backups,
    #[ignore = "slow"]
    recovery_without_logins_takes_those_of_the_backup,
    samples_are_a_gap_between_a_restart_and_a_backup,
    older_incidents_are_a_gap,
    #[ignore = "slow"]
    purge_that_work_has_hidden_is_a_loss_on_an_older_server,
}

cases! {
    busy_replicas:
    #[ignore = "slow"]
    replica_without_the_backlog_is_reported_on_three_nodes,
}
