//! The keys of a server configuration, and what becomes of each.
//!
//! Only the keys in `used` reach a server. None of them may have an address, a path or a secret as its value.

/// The keys of a block. Spaces separate them, and `|` separates the other names of a key.
pub(super) struct Keys {
    pub(super) used: &'static str,
    /// The harness has its own values for them.
    pub(super) replaced: &'static str,
    /// Servers know them, but they are left out.
    pub(super) not_used: &'static str,
    pub(super) blocks: &'static [(&'static str, Block)],
}

pub(super) enum Block {
    Plain(&'static Keys),
    /// Instead of the block, there can be a value that enables or disables it.
    Switch(&'static Keys),
    /// Instead of the block, there can be a value that is used.
    OrValue(&'static Keys),
    /// Any names, each with `true` or `false`.
    Flags,
    /// Any names, each with the keys of an account.
    Accounts,
}

const NONE: Keys = Keys {
    used: "",
    replaced: "",
    not_used: "",
    blocks: &[],
};

pub(super) const SERVER: Keys = Keys {
    used: "max_payload max_pending max_control_line max_connections|max_conn max_subscriptions|max_subs \
           max_subscription_tokens|max_sub_tokens max_closed_clients ping_interval ping_max write_deadline \
           write_timeout lame_duck_duration lame_duck_grace_period no_fast_producer_stall \
           disable_sublist_cache|no_sublist_cache",
    replaced: "server_name server_tags listen host|net port client_advertise http https http_port|monitor_port \
               https_port http_base_path store_dir|storedir log_file|logfile pid_file|pidfile ports_file_dir tls \
               allow_non_tls ocsp ocsp_cache authorization no_auth_user default_sentinel system_account|system \
               no_system_account|no_system|no_sys_acc operator|operators|root|roots|root_operator|root_operators \
               trusted|trusted_keys resolver|account_resolver|accounts_resolver resolver_tls resolver_preload \
               resolver_pinned_accounts",
    not_used: "debug trace trace_verbose trace_headers max_traced_msg_len logtime logtime_utc syslog remote_syslog \
               logfile_size_limit|log_size_limit logfile_max_num|log_max_num connect_error_reports \
               reconnect_error_reports prof_port prof_block_rate websocket|ws mqtt mappings|maps proxies \
               proxy_protocol no_header_support default_js_domain server_metadata",
    blocks: &[
        ("jetstream", Block::Switch(&JETSTREAM)),
        ("cluster", Block::Plain(&CLUSTER)),
        ("gateway", Block::Plain(&GATEWAY)),
        ("leafnodes|leaf", Block::Plain(&LEAF_NODES)),
        ("feature_flags", Block::Flags),
        ("accounts", Block::Accounts),
    ],
};

const JETSTREAM: Keys = Keys {
    used: "max_file_store|max_file max_memory_store|max_mem_store|max_mem sync_interval|sync domain unique_tag cipher \
           strict max_outstanding_catchup max_buffered_size max_buffered_msgs request_queue_limit info_queue_limit \
           meta_compact meta_compact_size meta_compact_sync max_concurrent_io",
    replaced: "store_dir|store|storedir enabled|enable key|ek|encryption_key prev_key|prev_ek|prev_encryption_key tpm",
    not_used: "extension_hint",
    blocks: &[("limits", Block::Plain(&JETSTREAM_LIMITS))],
};

const JETSTREAM_LIMITS: Keys = Keys {
    used: "max_ack_pending max_ha_assets max_request_batch duplicate_window default_max_consumers",
    blocks: &[("batch", Block::Plain(&BATCH_LIMITS))],
    ..NONE
};

const BATCH_LIMITS: Keys = Keys {
    used: "max_inflight_per_stream max_inflight_total max_msgs timeout",
    ..NONE
};

const CLUSTER: Keys = Keys {
    used: "pool_size connect_retries connect_backoff ping_interval ping_max write_deadline write_timeout",
    replaced: "name listen host|net port advertise|cluster_advertise no_advertise routes authorization permissions tls",
    not_used: "accounts",
    blocks: &[("compression", Block::OrValue(&COMPRESSION))],
};

const GATEWAY: Keys = Keys {
    used: "connect_retries connect_backoff write_deadline write_timeout",
    replaced: "name listen host|net port advertise gateways authorization tls",
    not_used: "reject_unknown_cluster|reject_unknown",
    blocks: &[],
};

const LEAF_NODES: Keys = Keys {
    used: "reconnect|reconnect_delay|reconnect_interval dial_timeout write_deadline write_timeout",
    replaced: "listen host|net port advertise|leafnode_advertise no_advertise remotes authorization tls",
    not_used: "min_version|minimum_version isolate_leafnode_interest|isolate",
    blocks: &[("compression", Block::OrValue(&COMPRESSION))],
};

const COMPRESSION: Keys = Keys {
    used: "mode rtt_thresholds|thresholds|rtts|rtt",
    ..NONE
};

pub(super) const ACCOUNT: Keys = Keys {
    used: "",
    replaced: "users nkey default_permissions",
    not_used: "imports exports mappings|maps msg_trace|trace_dest",
    blocks: &[
        ("jetstream", Block::Switch(&ACCOUNT_JETSTREAM)),
        ("limits", Block::Plain(&ACCOUNT_LIMITS)),
    ],
};

const ACCOUNT_JETSTREAM: Keys = Keys {
    used: "max_memory|max_mem|mem|memory max_file|max_store|max_disk|store|disk max_streams|streams \
           max_consumers|consumers max_bytes_required|max_stream_bytes|max_bytes \
           memory_max_stream_bytes|mem_max_stream_bytes disk_max_stream_bytes|store_max_stream_bytes max_ack_pending \
           cluster_traffic",
    ..NONE
};

const ACCOUNT_LIMITS: Keys = Keys {
    used: "max_connections|max_conn max_subscriptions|max_subs max_payload|max_pay max_leafnodes|max_leafs",
    ..NONE
};

/// Returns the first name of a key, if a list has it. Servers ignore the case.
pub(super) fn find(list: &'static str, key: &str) -> Option<&'static str> {
    let is_it = |names: &&str| names.split('|').any(|name| name.eq_ignore_ascii_case(key));
    list.split_whitespace().find(is_it)?.split('|').next()
}
