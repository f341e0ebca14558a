//! Short runs of the generators in `lifeboat_tests.generated`. `.ci/long` runs them with more cases and other seeds.

use crate::support::{run_python, run_python_with};

#[test]
#[ignore = "slow"]
fn generated_lives_are_restored_to_states_that_they_had() {
    run_python("generated.lives --seed 1 --cases 20 --jobs 1");
}

#[test]
fn a_few_full_accounts_are_restored_and_replaced() {
    run_python("generated.full_accounts --seed 1 --cases 3 --jobs 1 --rejections 0");
}

#[test]
#[ignore = "slow"]
fn generated_full_accounts_are_restored_and_replaced() {
    run_python("generated.full_accounts --seed 2 --cases 12 --jobs 2 --rejections 0");
}

#[test]
#[ignore = "slow"]
fn a_replacement_leaves_a_whole_stream_whichever_request_is_rejected() {
    run_python("generated.full_accounts --seed 1 --only 1 --rejections 1000");
}

#[test]
#[ignore = "slow"]
fn a_cluster_without_a_stream_left_for_a_probe_keeps_its_streams() {
    run_python("generated.full_accounts --seed 3 --only 76");
}

#[test]
fn a_replacement_keeps_the_stream_if_uploads_are_denied_or_rejected() {
    run_python("generated.faulty_requests --only (denied|rejected).*RESTORE.ORDERS.*before");
}

#[test]
#[ignore = "slow"]
fn a_replacement_leaves_a_stream_whichever_kind_of_request_keeps_failing() {
    run_python("generated.faulty_requests");
}

mod needs_go {
    use super::run_python;

    #[test]
    #[ignore = "slow"]
    fn drills_judge_generated_recoveries() {
        run_python("generated.recoveries --seed 1 --cases 6 --jobs 1");
    }

    #[test]
    #[ignore = "slow"]
    fn watchers_that_skip_or_end_fail_and_restarted_ones_pass() {
        run_python("generated.recoveries --seed 1 --only 9 33 36 58 --jobs 4");
    }
}

mod needs_s3 {
    use super::run_python;

    #[test]
    fn points_during_outages_of_five_nodes_restore() {
        run_python("generated.outages outages --minutes 0 --seed 140");
    }
}

/// In case 57, "no responders" overtakes the error that asks for a
/// smaller form. In case 143, followers have to catch up to a lowered limit.
#[test]
#[ignore = "slow"]
fn full_accounts_that_need_smaller_forms_return_on_2_12() {
    let cases = "generated.full_accounts --seed 3 --only 57 143 --rejections 1";
    run_python_with(cases, &[("LIFEBOAT_SERVER_VERSION", "2.12.8")]);
}

#[test]
#[ignore = "slow"]
fn ordinary_week_on_three_nodes_raises_no_alarm() {
    run_python("months.run --seed 4 --cases 1 --days 7");
}
