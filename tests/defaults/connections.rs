//! The defaults of connections: leaf nodes, the limits of clients, and names.

cases! {
    edges:
    standalone_leaf_node_gets_one_upload_at_a_time,
    #[ignore = "slow"]
    standalone_server_with_a_cluster_name_gets_one_upload,
    #[ignore = "slow"]
    old_standalone_leaf_node_gets_one_upload_at_a_time,
    #[ignore = "slow"]
    server_named_like_its_cluster_is_not_standalone,
    #[ignore = "slow"]
    purge_in_another_domain_is_not_recorded,
    #[ignore = "slow"]
    purge_on_a_leaf_node_without_a_domain_is_not_recorded,
    leaf_node_that_connects_later_ends_the_subscription,
    #[ignore = "slow"]
    leaf_node_of_a_distant_server_is_noticed,
}

cases! {
    senders:
    #[ignore = "slow"]
    token_is_not_recorded_by_a_backup_with_another_login,
    user_of_an_operator_is_named_as_in_its_jwt,
}

cases! {
    client_limits:
    #[ignore = "slow"]
    parallel_transfers_fit_the_limit_of_subscriptions,
    #[ignore = "slow"]
    transfers_of_a_cluster_fit_the_least_limit,
    replacement_without_room_to_subscribe_deletes_nothing,
    #[ignore = "slow"]
    snapshot_without_room_to_subscribe_names_the_limit,
    #[ignore = "slow"]
    requests_of_all_streams_share_a_bound,
}

cases! {
    successors:
    #[ignore = "slow"]
    backup_leaves_a_server_whose_routes_have_closed,
}

cases! {
    odd_names:
    names_with_invisible_characters_are_saved_and_judged,
}
