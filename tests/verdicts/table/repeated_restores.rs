//! Mistakes of a runbook that a later restore hides.

use super::hidden_losses::{TWO_STREAMS, strict};
use crate::verdicts::case::{BACK_UP, Case, RESTORE};

const PUBLISH: &str = "publish = { stream = 'O', messages = 20 }";
const UPDATE: &str = "update = { stream = 'O', config = { max_msgs = 1000 } }";

fn two_streams() -> Case {
    strict(&["workload.rate = 0", TWO_STREAMS])
        .publish("O", 20)
        .publish("P", 20)
}

/// Makes the backup `old`, runs a step, and makes `b`. Each recovery is a list of restores after the loss of the disk.
fn recoveries(change: &str, recoveries: &[&[&str]]) -> Case {
    let mut case = two_streams()
        .exec("lifeboat backup account \"$LIFEBOAT_WORK/old\"")
        .step(change)
        .back_up(BACK_UP);
    for restores in recoveries {
        case = case.lose_disks();
        for arguments in *restores {
            case = case.restore(&format!(
                "lifeboat restore account \"$LIFEBOAT_WORK\"/{arguments}"
            ));
        }
    }
    case
}

// Each recovery has to bring back its backup.
table! {
    right_twice:
        recoveries(PUBLISH, &[&["b"], &["b"]])
        => is_inconclusive().because("whole after the restore of step 8");
    one_by_one:
        recoveries(PUBLISH, &[&["b --include O", "b --include P"]])
        => passes();
    #[quick]
    stale_first:
        recoveries(PUBLISH, &[&["old"], &["b"]])
        => is_inconclusive().because("O: it lacked messages of backup `b`");
    stale_then_right:
        recoveries(PUBLISH, &[&["old", "b --if-exists replace"]])
        => is_inconclusive().because("`b` after step 8");
    partial_first:
        recoveries(PUBLISH, &[&["b --include O"], &["b"]])
        => is_inconclusive().because("P: it lacked messages");
    stale_for_a_script:
        recoveries("exec = { command = 'tool publish O o.1' }", &[&["old"]])
        => is_inconclusive().because("saw no publish");
    right_configuration:
        recoveries(UPDATE, &[&["b"]])
        => passes();
    stale_configuration:
        recoveries(UPDATE, &[&["old"]])
        => fails().because("max_msgs");
}

const CONSUMED: &str = "
cluster.nodes = 1
workload.rate = 0
stream = [{ name = 'O', subjects = ['o.>'], consumers = ['w'] }]
expect = { lost = 'after-backup', unchecked = ['O'], min_acknowledged = 1 }";

/// The first of two recoveries makes a mistake. The consumer has acknowledged half of the backup.
fn first_recovery(mistake: &str) -> Case {
    Case::new(CONSUMED)
        .publish("O", 20)
        .run("3s")
        .step("stop_workload = {}")
        .publish("O", 20)
        .back_up(BACK_UP)
        .lose_disks()
        .restore(&format!("{RESTORE} {mistake}"))
        .lose_disks()
        .restore(RESTORE)
}

// Each recovery has to bring back the consumers and the settings.
table! {
    first_is_right:
        first_recovery("")
        => passes();
    first_lacks_a_consumer:
        first_recovery("&& tool delete-consumer O w")
        => is_inconclusive().because("it lacked consumer w");
    first_is_purged:
        first_recovery("&& tool purge O")
        => is_inconclusive().because("it lacked messages");
    first_has_another_setting:
        first_recovery("--set max_msgs=1000")
        => is_inconclusive().because("max_msgs");
    first_rewinds_the_consumer:
        first_recovery("&& tool recreate-consumer O w {}")
        => is_inconclusive().because("started before that again");
    first_advances_the_consumer:
        first_recovery("&& tool advance-consumer O w")
        => is_inconclusive().because("which no client had received");
}

/// Deletes `O` after the first recovery, and restores what is missing.
fn restored_again(case: Case) -> Case {
    case.step("delete_stream = { stream = 'O' }")
        .restore(&format!("{RESTORE} --if-exists skip"))
}

// A later restore proves no earlier one.
table! {
    first_is_unnamed:
        restored_again(two_streams().back_up(BACK_UP).lose_disks().exec(RESTORE))
        => is_inconclusive().because("O: not checked: whether it was whole after the restore of step 6");
    first_forgets_a_stream:
        restored_again(two_streams().back_up(BACK_UP).lose_disks().restore(&format!("{RESTORE} --exclude P")))
        => is_inconclusive().because("P: it lacked messages");
}
