//! The defaults of repositories, and of commands that add old data to a running stream.

cases! {
    kept:
    failed_deliveries_are_no_finished_jobs,
    consumer_without_acknowledgements_repeats_nothing,
    queue_gets_the_jobs_of_a_purge_with_wildcards,
    #[ignore = "slow"]
    prune_keeps_the_point_before_every_loss,
    #[ignore = "slow"]
    small_loss_needs_the_choice_of_a_point,
    system_reports_a_small_loss,
    #[ignore = "slow"]
    last_good_is_refused_after_two_losses,
    old_incident_hides_no_later_messages,
    lowered_limit_is_an_incident,
    unselected_stream_is_restored_as_incomplete,
    #[ignore = "slow"]
    failing_stream_ends_backup_and_restore_with_12,
    skipped_pending_message_is_reported,
    #[ignore = "slow"]
    healthy_account_gets_0_from_every_round,
}

cases! {
    old_disks:
    #[ignore = "slow"]
    mirror_that_follows_is_not_replaced_by_another_history,
    outdated_values_of_an_old_disk_are_not_missed,
    point_before_the_purge_of_a_filtered_queue_is_held,
}

cases! {
    preserved:
    sources_that_differ_in_their_destinations_both_stay,
    only_copies_leave_if_the_user_accepts_their_count,
    removal_that_begins_after_the_plan_stops_the_repair,
    empty_stream_that_fills_after_the_plan_is_kept,
}
