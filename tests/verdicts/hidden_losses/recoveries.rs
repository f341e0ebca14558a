//! Mistakes of a runbook that a later restore hides.

use rstest::rstest;

use super::{BACK_UP, ORDERS, PUBLISH, RESTORE, command, run};

const UPDATE: &str = "{ update = { stream = 'O', config = { max_msgs = 1000 } } }";

/// Takes the backup `old`, runs a step, and takes `b`. Each recovery is a list of commands after the loss of the disk.
#[rstest]
#[case::right_twice(PUBLISH, &[&["b"][..], &["b"]], 11, "whole after the restore of step 8")]
#[case::one_by_one(PUBLISH, &[&["b --include O", "b --include P"][..]], 0, "")]
#[case::stale_first(PUBLISH, &[&["old"][..], &["b"]], 11, "O: it lacked messages of backup `b`")]
#[case::stale_then_right(PUBLISH, &[&["old", "b --if-exists replace"][..]], 11, "`b` after step 8")]
#[case::partial_first(PUBLISH, &[&["b --include O"][..], &["b"]], 11, "P: it lacked messages")]
#[case::stale_for_a_script("{ exec = { command = SCRIPT } }", &[&["old"][..]], 11, "saw no publish")]
#[case::right_configuration(UPDATE, &[&["b"][..]], 0, "")]
#[case::stale_configuration(UPDATE, &[&["old"][..]], 10, "max_msgs")]
fn each_recovery_has_to_bring_back_its_backup(
    #[case] change: &str,
    #[case] recoveries: &[&[&str]],
    #[case] code: i32,
    #[case] cause: &str,
) {
    let top = format!(
        "workload.rate = 0\nstream = [{{ {ORDERS} }}, {{ name = 'P', subjects = ['p.>'] }}]"
    );
    let mut steps = vec![
        String::from(PUBLISH),
        PUBLISH.replace("'O'", "'P'"),
        String::from("{ exec = { command = 'lifeboat backup account \"$LIFEBOAT_WORK/old\"' } }"),
        change.replace("SCRIPT", &command("tool publish O o.1").to_string()),
        String::from(BACK_UP),
    ];
    for commands in recoveries {
        steps.push(String::from(
            "{ kill_all = { wipe = true } }, { start_all = {} }",
        ));
        steps.extend(commands.iter().map(|one| {
            format!("{{ exec = {{ command = 'lifeboat restore account \"$LIFEBOAT_WORK\"/{one}', restores = 'b' }} }}")
        }));
    }
    let (_, findings) = run(&top, &[&steps.join(", ")], code);
    assert!(findings.contains(cause), "{findings}");
}

/// The first of two recoveries makes a mistake. The consumer has acknowledged half of the backup.
#[rstest]
#[case::right("", 0, "")]
#[case::without_a_consumer("&& tool delete-consumer O w", 11, "it lacked consumer w")]
#[case::purged("&& tool purge O", 11, "it lacked messages")]
#[case::other_setting("--set max_msgs=1000", 11, "max_msgs")]
#[case::at_the_start("&& tool recreate-consumer O w {}", 11, "started before that again")]
#[case::at_the_end("&& tool advance-consumer O w", 11, "which no client had received")]
fn each_recovery_has_to_bring_back_consumers_and_settings(
    #[case] mistake: &str,
    #[case] code: i32,
    #[case] cause: &str,
) {
    let top = format!(
        "expect.unchecked = ['O']\nworkload.rate = 0\nstream = [{{ {ORDERS}, consumers = ['w'] }}]"
    );
    let [first, second] = [mistake, ""].map(|mistake| {
        let restore = command(&format!("{RESTORE} {mistake}"));
        format!(
            "{{ kill_all = {{ wipe = true }} }}, {{ start_all = {{}} }}, {{ exec = {{ command = {restore}, restores = 'b' }} }}"
        )
    });
    let pause = "{ run = '3s' }, { stop_workload = {} }";
    let steps = [PUBLISH, pause, PUBLISH, BACK_UP, &first, &second];
    let (_, findings) = run(&top, &steps, code);
    assert!(findings.contains(cause), "{findings}");
}

#[rstest]
#[case::unnamed(
    "",
    "",
    "O: not checked: whether it was whole after the restore of step 6"
)]
#[case::forgotten("--exclude P", ", restores = 'b'", "P: it lacked messages")]
fn a_later_restore_proves_no_earlier_one(
    #[case] options: &str,
    #[case] name: &str,
    #[case] cause: &str,
) {
    let top = format!(
        "workload.rate = 0\nstream = [{{ {ORDERS} }}, {{ name = 'P', subjects = ['p.>'] }}]"
    );
    let steps = [
        PUBLISH,
        &PUBLISH.replace("'O'", "'P'"),
        BACK_UP,
        "{ kill_all = { wipe = true } }, { start_all = {} }",
        &format!("{{ exec = {{ command = '{RESTORE} {options}'{name} }} }}"),
        "{ delete_stream = { stream = 'O' } }",
        &format!("{{ exec = {{ command = '{RESTORE} --if-exists skip', restores = 'b' }} }}"),
    ];
    let (_, findings) = run(&top, &steps, 11);
    assert!(findings.contains(cause), "{findings}");
}
