//! The defaults of drills.

#[cfg(target_os = "linux")]
cases! {
    safe_drills:
    scripts_are_confined,
    denied_hard_link_is_named,
    scripts_inherit_no_descriptor,
    #[ignore = "slow"]
    fixed_port_of_an_application_stays_closed,
}

cases! {
    safe_drills:
    host_tools_are_refused,
    crlf_in_a_script_is_named,
    #[ignore = "slow"]
    restore_may_destroy_nothing,
    loss_by_a_second_fault_is_not_blamed_on_the_restore,
    #[ignore = "slow"]
    runbook_has_to_be_checked_completely,
    #[ignore = "slow"]
    restore_from_one_of_several_backups_is_inconclusive,
    #[ignore = "slow"]
    unknown_user_is_inconclusive,
    artifacts_have_no_secret,
    artifacts_have_no_argument_of_a_command,
    service_saves_no_secret,
    #[ignore = "slow"]
    exactly_once_needs_the_work,
    missing_server_is_the_only_finding,
    #[ignore = "slow"]
    wait_replicas_outlasts_a_move,
    #[ignore = "slow"]
    backlog_of_a_deleted_consumer_has_to_go,
    #[ignore = "slow"]
    changed_creation_time_fails,
    #[ignore = "slow"]
    consumer_with_two_leaders_fails,
}
