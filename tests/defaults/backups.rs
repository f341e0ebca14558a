//! The defaults of backups.

cases! {
    backup_gaps:
    backup_of_nothing_is_incomplete,
    #[ignore = "slow"]
    jobs_that_workers_keep_passing_on_are_saved_or_missed,
    #[ignore = "slow"]
    distant_queues_whose_jobs_end_there_are_complete,
    jwts_that_no_resolver_lists_are_missed,
    #[ignore = "slow"]
    list_of_a_server_without_its_peers_is_not_trusted,
}

cases! {
    healthy:
    #[ignore = "slow"]
    nightly_recipe_of_a_healthy_account_raises_no_alarm,
    #[ignore = "slow"]
    continuous_backup_of_a_healthy_account_raises_no_alarm,
}
