//! In a drill, `nats` and `lifeboat` get the drill's cluster, or do not run.

use std::fs;
use std::io::ErrorKind;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;

use crate::support::Lifeboat;

/// Chooses a server like the `nats` CLI, and prints its port in place of connecting.
const STAND_IN: &str = r#"#!/usr/bin/env python3
import argparse, json, os, pathlib, sys
parser = argparse.ArgumentParser(fromfile_prefix_chars="@")
parser.add_argument("--context", default=os.environ.get("NATS_CONTEXT"))
parser.add_argument("--no-context", action="store_true")
parser.add_argument("-s", "--server", default=os.environ.get("NATS_URL"))
parser.add_argument("-f", action="store_true")
parser.add_argument("-H")
options, words = parser.parse_known_args()
home = pathlib.Path(os.environ.get("XDG_CONFIG_HOME", "unset"), "nats")
if words[:2] == ["context", "add"]:
    (home / f"context/{words[2]}.json").write_text(json.dumps({"url": options.server or ""}))
    sys.exit()
selected = home / "context.txt"
name = options.context or selected.exists() and selected.read_text().strip()
url = None
if name and not options.no_context:
    file = pathlib.Path(name) if name.endswith(".json") else home / f"context/{name}.json"
    if not file.exists():
        selected.unlink(missing_ok=True)
        sys.exit("context not found")
    try:
        url = json.loads(file.read_text())["url"]
    except ValueError:
        pass
print((options.server or url or "default").split(":")[-1])
"#;

/// Each check runs in a subshell, and begins with the original contexts.
const CHECKS: &str = r#"
C=$XDG_CONFIG_HOME/nats
cp -R "$C" "$C.original"
mkdir -p own/nats/context
echo "{\"url\": \"$OTHER\"}" | tee other.json >own/nats/context/prod.json
echo prod >own/nats/context.txt
check() {
    output=$(eval "$2" 2>&1)
    case $output in $1) ;; *) echo "$2: $output" >>mistakes ;; esac
    case $output in *hush*) echo "$2 shows a password" >>mistakes ;; esac
    rm -r "$C" && cp -R "$C.original" "$C"
}
first() { check "${NATS_URL##*:}" "$1"; }
recovery() { check "${LIFEBOAT_RECOVERY_URL##*:}" "$1"; }
refused() { check 'error: the drill did not run nats: *' "$1"; }
outside() { check "*does not lead to the drill's servers*code 15" "$1 || echo code \$?"; }

first 'nats stream ls'
first 'nats --context typo rtt 2>/dev/null; nats stream ls'
first 'rm "$C/context.txt"; nats stream ls'
first 'echo damaged >>"$C/context/lifeboat.json"; nats stream ls'
first 'nats --no-context stream ls'
first 'env -i PATH="$PATH" nats stream ls'
first 'XDG_CONFIG_HOME=own nats stream ls'
first 'NATS_URL=$OTHER nats -s "localhost:${LIFEBOAT_URL##*:}" stream ls'
first 'nats pub -Hstatus:new orders -- -s'
recovery 'nats pub orders "a --no-context b" --context dr'
recovery 'env -i PATH="$PATH" NATS_CONTEXT=dr nats stream ls'
recovery 'echo dr >"$C/context.txt"; nats --context=typo rtt 2>/dev/null; nats stream ls'
recovery 'nats context add new -s "$LIFEBOAT_RECOVERY_URL" --select; nats --context new rtt'
refused 'nats --context typo rtt'
refused 'rm "$C/context/lifeboat.json"; nats rtt'
refused 'rm "$C/context.txt"; env -i PATH="$PATH" nats rtt'
refused 'NATS_URL= nats --no-context rtt'
refused 'unset NATS_URL; XDG_CONFIG_HOME=own nats rtt'
refused 'unset NATS_URL; XDG_CONFIG_HOME=empty nats rtt'
refused 'NATS_URL=$OTHER nats --context prod rtt'
for option in '-s ' -s '-fs ' '--server ' --server= '-s $NATS_URL,' '--socks-proxy '; do
    refused "nats stream rm ORDERS $option\$OTHER"
done
refused 'nats -s "" rtt'
refused 'nats --context other.json rtt'
refused 'echo "--server=$OTHER" >arguments; nats @arguments rtt'
refused 'nats context add prod -s "$OTHER"'
refused 'nats context add new; nats --context new rtt'
refused 'nats context add new --select'
refused 'cp other.json "$C/context/prod.json"; nats --context prod rtt'
refused 'cp other.json "$C/context"; nats context validate --connect'

check '*done' 'env -i PATH="$PATH" lifeboat config save "$C/saved" --context prod && echo done'
outside 'lifeboat config save saved -s "$OTHER"'
outside 'env -i PATH="$PATH" NATS_URL="$OTHER" lifeboat config save saved'
outside 'lifeboat config save saved --context other.json'
outside 'lifeboat audit --sys-context other.json'
outside 'lifeboat triage --sys-context other.json'
echo checked >>mistakes
"#;

const SCENARIO: &str = r#"
name = "ours"
about = "Commands stay in the drill."
confine = false
contexts = { prod = "streams", dr = "recovery-streams" }
cluster = { nodes = 1 }
recovery_cluster = { nodes = 1 }
workload = { rate = 0 }
stream = [{ name = "ORDERS", subjects = ["orders.>"] }]
step = [
  { publish = { stream = "ORDERS", messages = 100 } },
  { backup = { stream = "ORDERS", as = "b" } },
  { kill_all = { wipe = true } },
  { fail_over = {} },
  { restore = { backup = "b" } },
]
expect = { lost = "nothing" }
"#;

/// `run` has to run `checks.sh` in a drill.
fn expect_confined(run: impl FnOnce(&Lifeboat)) {
    let lifeboat = Lifeboat::new();
    let nats = lifeboat.bin_directory().join("nats");
    fs::create_dir_all(lifeboat.bin_directory()).unwrap();
    fs::write(&nats, STAND_IN).unwrap();
    fs::set_permissions(nats, fs::Permissions::from_mode(0o700)).unwrap();
    let other = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = other.local_addr().unwrap();
    lifeboat.scenario(
        "checks.sh",
        &format!("OTHER=nats://me:hush@{address}{CHECKS}"),
    );
    run(&lifeboat);
    let mistakes = fs::read_to_string(lifeboat.home.path().join("mistakes")).unwrap();
    assert!(mistakes == "checked\n", "{mistakes}");
    other.set_nonblocking(true).unwrap();
    assert_eq!(other.accept().unwrap_err().kind(), ErrorKind::WouldBlock);
}

#[test]
fn commands_of_a_script_stay_in_the_drill() {
    expect_confined(|lifeboat| {
        let text = SCENARIO.replace(
            "step = [",
            "step = [{ exec = { command = 'sh checks.sh', within = '3m' } }, ",
        );
        super::run(lifeboat, &lifeboat.scenario("ours.toml", &text), 0);
    });
}

#[test]
#[ignore = "slow"]
fn commands_of_a_lab_stay_in_the_lab() {
    expect_confined(|lifeboat| {
        let file = lifeboat.scenario("ours.toml", SCENARIO);
        let _up = lifeboat
            .call(&["lab", "up", "--scenario", &file])
            .expect_code(0);
        let exec = lifeboat.call(&["lab", "exec", "--within", "3m", "--", "sh", "checks.sh"]);
        let _down = lifeboat.call(&["lab", "down", "--discard"]).expect_code(0);
        let _ran = exec.expect_code(0);
    });
}

#[test]
#[ignore = "slow"]
fn commands_of_an_application_stay_in_the_drill() {
    expect_confined(|lifeboat| {
        let wait = "step = [{ exec = { command = 'until grep -qs checked mistakes; do sleep 1; done', within = '3m' } }, ";
        let app = "app = [{ name = 'shop', command = 'sh checks.sh', within = '3m' }]";
        let file = lifeboat.scenario("ours.toml", &(SCENARIO.replace("step = [", wait) + app));
        // The application exits without messages, so the drill does not pass.
        let _ran = lifeboat.call(&["drill", "run", &file]);
    });
}
