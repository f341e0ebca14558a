//! The defaults of repositories.

cases! {
    encrypted:
    failed_replacement_leaves_no_plain_stream,
    interrupted_replacement_leaves_no_plain_stream,
    plain_restore_does_not_end_a_failed_repair,
    overwritten_bucket_is_encrypted,
    #[ignore = "slow"]
    continued_recovery_reads_what_it_has_encrypted,
}

cases! {
    unlisted:
    #[ignore = "slow"]
    stale_lists_of_one_round_delete_no_stream,
}

cases! {
    numbering:
    #[ignore = "slow"]
    listed_point_of_a_late_account_restores_what_the_list_shows,
    point_of_a_system_is_incomplete_without_a_dropped_stream,
}
