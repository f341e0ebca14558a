//! The defaults of restores.

cases! {
    harms:
    renamed_stream_takes_no_live_jobs,
    renamed_mirror_of_a_queue_is_refused,
    backup_of_another_account_is_refused,
    restore_under_a_mirror_that_is_ahead_is_refused,
    restore_that_a_source_would_copy_again_is_refused,
    #[ignore = "slow"]
    restore_of_expired_messages_is_refused,
    #[ignore = "slow"]
    copy_of_a_silent_queue_is_not_replaced,
    replaced_copy_takes_no_job_before_its_deletion,
    copy_that_takes_a_late_job_keeps_its_source,
}

cases! {
    shortfalls:
    recreated_queue_does_not_pass_as_finished,
    skipped_stream_has_its_copies_checked,
    copy_that_lacks_jobs_of_its_queue_is_incomplete,
    #[ignore = "slow"]
    source_that_copies_messages_again_is_incomplete,
    #[ignore = "slow"]
    source_that_keeps_its_temporary_start_is_incomplete,
    stream_replaced_from_an_encrypted_repository_is_encrypted,
    dumb_terminal_shows_the_way_back,
    store_of_a_server_is_not_called_damaged,
    replacement_names_the_default_value_of_a_setting,
    missing_permission_is_named_once_for_all_streams,
}

cases! {
    elections:
    #[ignore = "slow"]
    replicas_agree_on_their_creation_on_three_nodes,
    source_copies_nothing_twice_on_three_nodes,
    #[ignore = "slow"]
    early_consumer_of_a_client_resets_no_position_on_three_nodes,
    #[ignore = "slow"]
    replica_with_another_creation_time_is_named_on_three_nodes,
}

cases! {
    slow_disks:
    small_messages_are_sent_in_many_chunks,
    #[ignore = "slow"]
    stream_returns_although_each_message_archive_stalls,
}
