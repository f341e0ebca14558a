//! Tests of the commands for all accounts. The cases are in `lifeboat_tests.systems`, where a Python client is their oracle.

use crate::support::{Lifeboat, root, run_python};

cases! {
    advice:
    #[ignore = "slow"]
    lost_resolver_needs_no_deletion,
    silent_node_is_removed_only_when_declared_lost,
    #[ignore = "slow"]
    backup_from_before_a_loss_is_restored_with_its_mirror,
    #[ignore = "slow"]
    full_storage_and_emptied_streams_are_not_called_healthy,
    #[ignore = "slow"]
    stream_that_does_not_start_is_missed_and_salvaged,
    #[ignore = "slow"]
    losses_are_told_from_the_work_of_limits,
    #[ignore = "slow"]
    unusable_jwts_are_not_taken_for_lost_data,
    #[ignore = "slow"]
    streams_of_the_global_account_move_to_a_named_one,
    #[ignore = "slow"]
    single_server_gets_its_jwts_back,
    #[ignore = "slow"]
    backup_of_a_damaged_leader_is_incomplete,
    #[ignore = "slow"]
    replica_ahead_of_an_empty_majority_is_salvaged,
    #[ignore = "slow"]
    newer_messages_of_a_replaced_stream_are_kept,
}

cases! {
    plans:
    #[ignore = "slow"]
    lost_region_is_replaced_while_the_other_runs,
    #[ignore = "slow"]
    last_disk_is_copied_beside_an_empty_and_a_lost_server,
    #[ignore = "slow"]
    full_server_restarts_without_losing_its_memory,
    #[cfg(target_os = "linux")]
    #[ignore = "slow"]
    full_disk_is_reported_or_not_checked,
    full_account_is_not_healthy,
    #[ignore = "slow"]
    account_is_blamed_for_reservations_that_its_servers_reject,
    full_account_delays_only_its_own_restores,
    #[ignore = "slow"]
    unused_stream_is_no_sign_of_empty_servers,
    #[ignore = "slow"]
    silence_about_dropped_messages_is_unknown,
    dropped_messages_are_reported_until_dismissed,
    recreated_stream_is_a_choice_and_both_answers_end,
    late_backup_does_not_undo_a_restore,
    #[ignore = "slow"]
    hundreds_of_lost_streams_fit_a_screen,
}

cases! {
    backups:
    #[ignore = "slow"]
    busy_system_returns_after_the_loss_of_every_disk,
    #[ignore = "slow"]
    restore_test_checks_copies_across_accounts,
    #[ignore = "slow"]
    jobs_that_move_between_accounts_are_in_the_backup,
    #[ignore = "slow"]
    account_without_a_login_is_named,
    #[ignore = "slow"]
    no_data_reaches_another_account,
    resumed_restore_accepts_no_stream_that_was_created_again,
    #[ignore = "slow"]
    newer_and_foreign_jwts_are_not_replaced,
    #[ignore = "slow"]
    permissions_in_the_manual_suffice,
    #[ignore = "slow"]
    streams_return_to_their_clusters,
}

cases! {
    drilled:
    #[ignore = "slow"]
    plan_for_a_lost_node_passes_its_drill,
}

cases! {
    losses:
    #[ignore = "slow"]
    generated_losses_are_found_and_work_is_not,
    #[ignore = "slow"]
    overtaken_mirror_and_moved_consumer_are_found,
    #[ignore = "slow"]
    restored_stream_whose_messages_have_expired_is_healthy,
    sequences_that_a_restore_leaves_out_are_no_loss,
    #[ignore = "slow"]
    newest_of_too_many_backups_is_advised,
    #[ignore = "slow"]
    backup_after_a_restore_shows_that_a_queue_continues,
    #[ignore = "slow"]
    dismissed_loss_hides_no_later_one,
    #[ignore = "slow"]
    login_that_reads_no_messages_in_time_is_unknown,
    #[ignore = "slow"]
    new_history_that_outgrows_the_old_one_is_found,
    #[ignore = "slow"]
    work_and_limits_before_a_restore_are_no_loss,
}

cases! {
    copies:
    #[ignore = "slow"]
    copies_that_have_skipped_messages_are_found,
    sources_with_unknown_positions_are_named,
    copies_of_removed_messages_are_not_checked,
    copies_that_were_created_again_are_not_taken_back,
    empty_upstream_gets_its_sequences_back,
    #[ignore = "slow"]
    upstreams_are_restored_before_their_copies,
    #[ignore = "slow"]
    mirror_that_takes_no_messages_is_not_healthy,
    #[ignore = "slow"]
    filtered_mirror_of_a_rolled_back_upstream_is_found,
}

cases! {
    rollbacks:
    #[ignore = "slow"]
    bucket_with_an_old_value_is_found,
    #[ignore = "slow"]
    value_that_nothing_has_replaced_is_missed,
    #[ignore = "slow"]
    values_that_were_not_compared_are_named,
    #[ignore = "slow"]
    overtaken_copies_are_found_without_an_earlier_backup,
    #[ignore = "slow"]
    source_that_has_copied_twice_is_found,
    #[ignore = "slow"]
    mirror_that_was_set_back_is_salvaged_and_not_read,
    copies_in_the_same_account_wait_too,
    overtaken_mirror_of_a_bucket_is_found,
    #[ignore = "slow"]
    copies_wait_for_an_upstream_that_is_refused,
}

cases! {
    buckets:
    #[ignore = "slow"]
    later_writes_do_not_hide_a_purge,
    #[ignore = "slow"]
    compaction_of_saved_markers_is_no_loss,
    #[ignore = "slow"]
    chunks_are_missed_whenever_their_object_was_described,
    #[ignore = "slow"]
    expired_keys_are_no_loss,
    #[ignore = "slow"]
    deleted_key_that_has_returned_is_found,
    #[ignore = "slow"]
    marker_that_a_point_does_not_follow_is_not_checked,
    #[ignore = "slow"]
    key_that_is_not_counted_in_time_is_unknown,
    queues_that_were_rolled_back_keep_their_consumers,
}

cases! {
    stale:
    #[ignore = "slow"]
    copies_do_not_fit_an_upstream_that_has_outgrown_them,
    #[ignore = "slow"]
    lost_copies_are_restored_with_the_logins_of_their_upstreams,
    #[ignore = "slow"]
    copies_in_repositories_are_restored_after_their_upstreams,
    resolver_that_lists_no_jwts_is_named,
    #[ignore = "slow"]
    mirror_is_not_restored_beyond_its_upstream,
    #[ignore = "slow"]
    source_that_takes_no_messages_is_not_healthy,
    #[ignore = "slow"]
    accounts_without_backups_are_named,
    #[ignore = "slow"]
    jwts_of_accounts_without_streams_are_missed,
    #[ignore = "slow"]
    lost_majority_is_restored_if_the_survivor_is_older,
    #[ignore = "slow"]
    lost_copies_follow_a_new_upstream,
}

cases! {
    links:
    copies_without_the_import_of_their_messages_are_named,
    #[ignore = "slow"]
    source_resumes_where_the_restore_says,
}

cases! {
    fits:
    #[ignore = "slow"]
    restores_of_copies_agree_with_a_model_of_upstreams,
    #[ignore = "slow"]
    restores_of_copies_agree_with_that_model_on_2_12,
    #[ignore = "slow"]
    restores_of_upstreams_agree_with_a_model_of_survivors,
}

cases! {
    nights:
    #[ignore = "slow"]
    restores_from_two_nights_agree_with_a_model,
    #[ignore = "slow"]
    restores_from_two_nights_agree_with_that_model_on_2_12,
}

cases! {
    moments:
    resumed_backup_joins_no_two_histories,
    #[ignore = "slow"]
    copy_of_a_bucket_that_was_created_again_is_named,
    #[ignore = "slow"]
    mirror_is_not_restored_into_another_history,
    #[ignore = "slow"]
    accounts_of_one_point_fit_together,
    #[ignore = "slow"]
    last_good_names_the_copies_of_another_history,
    #[ignore = "slow"]
    last_good_names_a_drained_queue_that_is_ahead,
    #[ignore = "slow"]
    saved_copies_give_back_what_their_upstream_has_lost,
    #[ignore = "slow"]
    backups_of_two_histories_do_not_fit_together,
    source_that_starts_beyond_a_restored_stream_is_named,
    #[ignore = "slow"]
    incident_names_the_repository_of_its_point,
    #[ignore = "slow"]
    drained_queue_keeps_its_backlog_without_its_upstream,
    #[ignore = "slow"]
    copies_that_triage_can_not_compare_are_named,
}

cases! {
    histories:
    #[ignore = "slow"]
    triage_agrees_with_a_model_of_rollbacks,
}

cases! {
    purges:
    #[ignore = "slow"]
    newer_backup_in_another_place_hides_no_loss,
    #[ignore = "slow"]
    triage_and_points_agree_with_a_model_of_purges,
    #[ignore = "slow"]
    compaction_during_points_is_no_incident,
}

cases! {
    evictions:
    #[ignore = "slow"]
    only_an_earlier_eviction_explains_a_purge,
    size_limit_hides_no_purge_after_a_restore,
    #[ignore = "slow"]
    full_queue_that_is_busy_during_its_backup_is_healthy,
}

cases! {
    records:
    #[ignore = "slow"]
    streams_that_a_backup_lacks_are_missed,
    #[ignore = "slow"]
    jwt_that_was_rolled_back_is_pushed_again,
    #[ignore = "slow"]
    restore_waits_until_its_account_has_jetstream,
}

cases! {
    points:
    #[ignore = "slow"]
    stream_is_replaced_in_an_account_with_one_tier,
    #[ignore = "slow"]
    logins_avoid_a_stopped_server,
    #[ignore = "slow"]
    accounts_keep_their_states_and_names_in_later_points,
    #[ignore = "slow"]
    continuous_backup_outlasts_the_loss_of_the_system,
    #[ignore = "slow"]
    prune_keeps_what_a_purged_account_needs,
    #[ignore = "slow"]
    advised_point_stays_if_the_backup_saves_the_loss,
    #[ignore = "slow"]
    old_incidents_cost_no_later_messages,
}

#[rstest::rstest]
#[case("system-1")]
#[case("system-1-copied")]
#[case("system-1-optional-keys")]
#[case("system-1-topology")]
#[case("system-1-unselected")]
fn the_first_formats_open(#[case] sample: &str) {
    let (lifeboat, samples) = (
        Lifeboat::new(),
        root().join("tests/compat/samples").join(sample),
    );
    let [backup, repository] =
        ["backup", "repository"].map(|name| samples.join(name).display().to_string());
    let _sound = lifeboat
        .call(&["repo", "verify", "--repo", &repository])
        .expect_code(0);
    let _exported = lifeboat
        .call(&["repo", "export", "out", "--repo", &repository])
        .expect_code(if sample.ends_with("unselected") {
            12
        } else {
            0
        });
    for path in [&backup, "out"] {
        let info = lifeboat.call(&["info", path]).expect_code(0).stdout;
        for expected in [
            "ORDERS: 3 messages",
            "SALES: 3 messages",
            "2 accounts and 3 JWTs",
        ] {
            assert!(info.contains(expected), "{info}");
        }
    }
}

cases! {
    queues:
    consumer_of_a_source_does_not_count_towards_the_limit,
    restored_mirror_of_a_bucket_may_replace_all_values,
    salvage_takes_no_position_from_an_older_backup,
    #[ignore = "slow"]
    queue_that_follows_its_restored_upstream_is_no_harm,
    #[ignore = "slow"]
    lost_middle_of_a_chain_costs_no_later_mirror,
    #[ignore = "slow"]
    copies_far_ahead_of_their_consumers_follow_again,
    #[ignore = "slow"]
    running_source_gets_all_new_jobs_of_a_restored_queue,
    #[ignore = "slow"]
    running_copies_that_must_connect_again_are_named,
    #[ignore = "slow"]
    restored_queues_are_healthy_only_if_their_jobs_are_done,
    #[ignore = "slow"]
    replicated_queue_that_ends_with_a_gap_is_known_as_restored,
    #[ignore = "slow"]
    later_work_hides_no_purge_between_two_backups,
    #[ignore = "slow"]
    purge_counts_until_its_queue_is_restored,
    #[ignore = "slow"]
    distant_limit_explains_no_purge_of_a_queue,
    copy_hides_no_purge_of_the_jobs_of_a_worker,
}

cases! {
    replacements:
    #[ignore = "slow"]
    replaced_copy_costs_no_job_of_an_interest_stream,
    #[ignore = "slow"]
    unlisted_consumer_of_a_copy_can_have_jobs,
    #[ignore = "slow"]
    silent_half_of_a_queue_and_its_copy_is_no_evidence,
    #[ignore = "slow"]
    copy_is_not_replaced_while_only_it_has_jobs,
    #[ignore = "slow"]
    new_life_of_a_copy_keeps_its_jobs,
    #[ignore = "slow"]
    copy_keeps_the_jobs_that_it_takes_after_the_plan,
    older_job_hides_none_that_a_copy_has_taken,
    #[ignore = "slow"]
    plan_names_the_jobs_that_wait_for_a_lost_copy,
    #[ignore = "slow"]
    replaced_copy_takes_no_job_of_its_restored_queue,
    #[ignore = "slow"]
    mirror_that_is_ahead_does_not_lengthen_its_queue,
    restored_mirror_skips_no_job_of_a_new_queue,
    #[ignore = "slow"]
    purge_behind_a_full_source_is_found,
    #[ignore = "slow"]
    source_of_a_queue_resumes_as_advised,
}

cases! {
    deployments:
    #[ignore = "slow"]
    cache_resolver_does_not_hide_the_jwts,
    scoped_and_expired_users_do_not_use_up_the_attempts,
    memory_resolver_without_the_account_is_named,
    jwt_of_an_operator_with_strict_keys_is_not_pushed,
    #[ignore = "slow"]
    server_at_its_limit_of_assets_is_no_spare,
    restore_in_a_domain_warns_of_sources_in_others,
}

cases! {
    room:
    stream_that_reserves_most_of_its_store_returns,
    stream_that_does_not_get_its_limit_is_reported,
    #[ignore = "slow"]
    next_restore_sets_the_limit_that_a_killed_one_has_lifted,
    #[ignore = "slow"]
    replaced_stream_is_put_back_after_sigterm,
    stream_that_could_not_be_put_back_is_not_replaced,
    #[ignore = "slow"]
    replacement_with_unknown_room_is_refused,
    restore_test_with_the_limits_of_a_full_server_passes,
    rejected_stream_is_put_back_in_a_simpler_form,
    #[ignore = "slow"]
    accounts_that_share_a_full_store_return,
    #[ignore = "slow"]
    streams_that_fit_a_cluster_in_few_orders_return,
}

cases! {
    interference:
    point_has_the_limits_that_were_set_during_its_round,
    restore_fails_if_a_message_vanishes_before_the_comparison,
}

cases! {
    deletions:
    #[ignore = "slow"]
    deletion_is_confirmed_once,
    confirmation_hides_no_larger_loss_and_no_other_account,
    first_format_of_confirmations_opens,
    allowed_deletions_hide_no_wipe,
    prune_keeps_the_point_before_an_undecided_removal,
    directory_after_a_point_hides_no_wipe,
    devices_that_disconnect_lose_nothing,
    chunks_count_for_the_loss_of_objects,
    new_worker_of_a_work_queue_raises_no_alarm,
    #[ignore = "slow"]
    expiry_of_a_last_message_fails_no_restore,
}

cases! {
    aftermath:
    replacement_names_all_messages_of_a_recreated_stream,
    #[ignore = "slow"]
    killed_replacement_is_reported_until_it_is_repeated,
    #[ignore = "slow"]
    replacement_on_three_nodes_ends_while_one_is_down,
}

cases! {
    permissions:
    printed_permissions_suffice_in_the_servers_own_domain,
    printed_permissions_suffice,
    #[ignore = "slow"]
    printed_permissions_suffice_on_three_nodes,
    named_subject_of_chunks_is_the_one_to_allow,
    #[ignore = "slow"]
    stream_is_kept_if_chunks_reach_no_server,
    #[ignore = "slow"]
    subscriber_of_all_requests_prevents_no_replacement,
    killed_restore_is_finished_with_the_printed_permissions,
}

cases! {
    patches:
    restore_names_the_streams_that_forget_message_ids,
    rejected_deliver_subject_costs_no_stream,
    stream_that_no_server_has_started_is_not_given_up,
    #[ignore = "slow"]
    three_nodes_load_a_new_account_before_its_restore,
}

cases! {
    lookalikes:
    reset_of_a_worker_leads_to_no_restore,
    #[ignore = "slow"]
    partial_purge_is_certain_on_servers_without_resets,
    #[ignore = "slow"]
    renamed_three_nodes_pass_no_audit_until_restored,
    #[ignore = "slow"]
    single_server_beside_three_nodes_is_no_earlier_cluster,
}

#[test]
#[ignore = "slow"]
fn ordinary_week_on_three_nodes_raises_no_alarm() {
    run_python("months.run --seed 4 --cases 1 --days 7");
}

cases! {
    newer:
    #[ignore = "slow"]
    purged_stream_keeps_its_sequences_and_its_mirror,
    stream_that_began_again_follows_its_backup,
    old_disk_keeps_its_messages_and_gets_the_later_ones,
    newest_value_of_a_key_wins,
    probe_of_a_killed_restore_is_ignored_and_deleted,
    mirror_that_is_ahead_of_a_new_stream_needs_the_plan,
    source_of_a_bucket_overwrites_no_newer_value,
    limits_evict_the_oldest_or_refuse_the_restore,
    #[ignore = "slow"]
    killed_replacement_keeps_the_newer_messages,
    republished_messages_are_added_once,
    republished_value_replaces_no_newer_one,
}

cases! {
    present:
    later_subjects_and_consumers_stay,
    #[ignore = "slow"]
    current_work_is_not_repeated_on_three_nodes,
    queue_gets_back_the_jobs_that_were_waiting,
    queue_guesses_no_jobs_after_a_purge_of_one_subject,
    consumer_that_skips_restored_jobs_has_a_way_to_them,
    jobs_before_the_start_of_their_consumer_are_not_risked,
    waiting_job_keeps_its_place_before_a_saved_one,
    #[ignore = "slow"]
    counter_gets_its_saved_total_once,
    counter_without_evidence_of_a_loss_stays,
    #[ignore = "slow"]
    archive_keeps_what_its_upstream_has_removed,
    unknown_header_is_refused_with_a_restore_beside_it,
    stream_leaves_memory_only_on_request,
    replaced_memory_stream_leaves_nothing_on_disk,
}

cases! {
    publishes:
    old_schedule_neither_replaces_nor_cancels_a_newer_one,
    largest_message_and_odd_header_bytes_come_back_once,
    message_that_would_not_be_stored_is_not_called_published,
    #[ignore = "slow"]
    messages_reach_only_the_domain_of_their_stream,
}

cases! {
    distant:
    events_continue_in_order_after_a_lost_connection,
    stream_that_fills_up_gets_a_prefix,
    #[ignore = "slow"]
    chunks_of_a_killed_run_make_room_for_the_next,
    #[ignore = "slow"]
    key_that_a_client_writes_meanwhile_is_no_loss,
    one_message_among_many_takes_few_requests,
    #[ignore = "slow"]
    many_keys_return_with_their_history,
    many_objects_return_whole,
    #[ignore = "slow"]
    many_streams_are_saved_and_created_together,
}

cases! {
    undone:
    deleted_keys_return_and_written_ones_stay,
    keys_go_back_to_a_time_in_a_repository,
    #[ignore = "slow"]
    objects_return_whole_and_leave_no_chunks,
    object_without_room_is_refused_as_a_whole,
    interrupted_object_leaves_no_chunks,
    objects_of_other_clients_return_whole,
    key_keeps_its_remaining_time_and_a_rejected_one_is_not_counted,
    #[ignore = "slow"]
    schedule_that_has_fired_is_not_published_again,
}

cases! {
    consumers:
    deleted_and_restarted_consumers_return_to_their_position,
    consumer_of_another_history_is_refused,
    consumer_of_a_queue_is_created_but_never_replaced,
    subscribed_worker_gets_only_what_it_had_not_finished,
    #[ignore = "slow"]
    consumer_of_new_messages_keeps_its_definition,
    position_comes_from_before_the_consumer_began_again,
}

cases! {
    endings:
    restore_closes_its_incident,
    #[ignore = "slow"]
    backups_of_an_outage_show_no_loss_after_the_restore,
    incident_stays_open_until_its_messages_return,
    restored_consumer_closes_its_incident,
    #[ignore = "slow"]
    restored_position_is_not_undone_by_a_later_backup,
    consumer_in_the_backup_of_an_outage_is_no_loss,
    #[ignore = "slow"]
    acceptance_covers_one_loss_in_every_place,
    acceptance_hides_no_larger_loss_before_the_next_point,
    accepted_position_stays_accepted_in_later_points,
    logins_names_and_places_work_in_every_command,
}

cases! {
    applied:
    nothing_is_destroyed_without_a_terminal_and_a_yes,
    #[ignore = "slow"]
    accepted_loss_stays_out_of_the_plan,
    restore_of_a_recreated_stream_names_what_can_be_lost,
    empty_system_is_restored_only_after_a_yes,
    journal_of_another_system_is_refused,
    journal_of_each_release_is_continued,
    #[ignore = "slow"]
    lost_quorum_is_recovered_although_a_restore_is_killed,
    #[ignore = "slow"]
    removed_server_is_not_mentioned_at_the_end,
}

cases! {
    tallied:
    figures_equal_the_ledger,
    #[ignore = "slow"]
    figures_equal_the_ledger_after_further_accidents,
    messages_whose_ids_the_server_still_knows_come_back,
    count_that_differs_from_the_plan_is_an_error,
    #[ignore = "slow"]
    recovery_prints_its_tally_as_json,
    #[ignore = "slow"]
    stream_that_was_republished_is_not_replaced,
}

cases! {
    setbacks:
    #[ignore = "slow"]
    worker_gets_what_it_has_skipped_after_a_damaged_block,
    #[ignore = "slow"]
    recovery_that_is_killed_in_its_upload_continues,
}

cases! {
    families:
    purged_stream_and_its_copies_take_one_question,
    keep_newer_repairs_the_copies_too,
    #[ignore = "slow"]
    restored_queue_stays_healthy_until_it_is_created_again,
    login_in_the_address_repairs_its_account,
    source_that_has_begun_anew_gives_its_messages_back,
    #[ignore = "slow"]
    source_that_has_skipped_messages_gets_them,
    purged_copy_gets_all_messages_of_its_upstream,
    source_that_is_copied_from_its_start_keeps_its_settings,
    known_gap_gives_12_and_a_dry_run_changes_nothing,
    lowered_limit_returns_and_a_later_edit_stays,
    two_purges_are_undone_by_one_plan,
    each_of_two_purges_has_its_own_gap,
    jobs_that_are_finished_while_the_question_is_open_stay_finished,
    #[ignore = "slow"]
    many_lost_streams_take_one_question,
    repeated_work_alone_gives_0,
    #[ignore = "slow"]
    new_mirror_that_has_caught_up_gets_its_older_messages,
    rollback_keeps_what_clients_have_done_since,
    queue_that_would_repeat_its_jobs_refuses_the_plan,
    #[ignore = "slow"]
    recovery_that_is_killed_with_a_detached_source_continues,
}

cases! {
    chains:
    messages_that_are_copied_again_are_doubled_nowhere,
    lost_aggregate_gets_the_sequences_of_its_mirror,
    busy_queue_on_a_wiped_disk_gets_its_jobs_back,
    replaced_consumer_of_an_interest_stream_is_a_doubt,
}

cases! {
    mirrored:
    #[ignore = "slow"]
    mirror_is_the_only_source_without_a_backup,
    #[ignore = "slow"]
    mirror_that_is_ahead_gives_its_messages_back,
    mirror_has_a_message_that_a_salvage_lacks,
    stream_that_sources_it_is_named,
    jobs_of_a_hanging_worker_come_back,
}

cases! {
    counted:
    restore_names_the_tail_that_a_mirror_has,
    republication_counts_its_selection_and_the_repeats,
    jobs_that_a_worker_finishes_at_once_are_not_missing,
    #[ignore = "slow"]
    restored_copy_is_compared_with_its_upstream,
    copies_of_renumbered_messages_are_not_missing,
    salvage_names_the_disk_that_a_preference_leaves_out,
    misspelled_pattern_of_a_backup_is_named,
    position_from_before_a_wipe_skips_nothing,
}

cases! {
    unchecked:
    missing_streams_return_without_snapshots_and_updates,
    #[ignore = "slow"]
    replicated_streams_return_without_snapshots_and_updates,
    interest_stream_with_two_consumers_needs_updates,
}

cases! {
    drill_backups:
    backups_of_a_drill_need_an_option_elsewhere,
}

cases! {
    overlooked:
    purge_after_an_edit_of_the_limits_is_reported,
    #[ignore = "slow"]
    messages_return_that_an_undone_limit_has_evicted,
    jobs_that_a_full_queue_drops_are_a_warning,
    #[ignore = "slow"]
    recovery_from_a_damaged_block_ends,
    incident_closes_with_one_consumer_accepted_and_one_restored,
    #[ignore = "slow"]
    restored_mirror_gets_what_its_durable_consumer_has_passed,
    salvaged_jobs_ignore_the_acknowledgements_of_another_history,
    edited_backup_says_so_and_proves_no_deletion,
    new_or_lowered_limit_is_reported_while_it_is_in_force,
    purge_before_a_later_backup_names_the_earlier_one,
}

cases! {
    stories:
    requests_name_their_time_and_user,
    #[ignore = "slow"]
    requests_of_an_old_cluster_name_their_time_and_user,
    directories_show_the_same_accidents,
    announced_purge_is_a_loss_that_counts_would_hide,
    interest_stream_loses_the_backlog_of_a_recreated_consumer,
    #[ignore = "slow"]
    retries_on_an_old_server_hide_no_recorded_purge,
    accept_also_records_what_only_directories_doubt,
    recorded_reset_stays_after_its_consumer_has_caught_up,
    purge_of_a_busy_bucket_is_no_compaction,
    messages_that_leave_before_their_consumer_are_lost,
    #[ignore = "slow"]
    restarts_and_restores_recreate_no_consumer,
    encrypted_repository_shows_requests_only_with_its_key,
    backup_without_the_permission_says_once_what_to_grant,
    #[ignore = "slow"]
    token_of_a_client_is_not_recorded,
    account_with_a_leaf_connection_gets_no_subscription,
}
