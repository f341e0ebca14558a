//! The layout of reports in a browser, on wide and narrow screens, in light and dark mode: nothing overflows,
//! text is large enough, and the console has no errors.

use std::fs;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use lifeboat_wait::{Probe, until};
use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use serde_json::Value;
use tempfile::TempDir;

use crate::reports::html::{losing, report, restore_test, run, track_record};
use crate::support::{Called, Lifeboat};

/// The time limit for one page.
const PAGE_TIMEOUT: Duration = Duration::from_secs(60);
/// The time limit for the browser's processes to end.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10);
/// The widths of a desktop and a phone, in pixels.
const WIDTHS: [u32; 2] = [1280, 375];
/// The least readable font size, in pixels.
const MIN_TEXT_SIZE: f64 = 10.0;

/// A page that loads the report in a frame of the given width and measures its layout.
const MEASURE: &str = r#"<!doctype html><meta charset="utf-8"><body style="margin:0"><pre id="measured"></pre>
<iframe src="PAGE" style="width:WIDTHpx;height:900px;border:0"></iframe>
<script>
window.onload = function () {
  var frame = document.querySelector("iframe"), page = frame.contentDocument, root = page.documentElement;
  var all = Array.prototype.slice.call(page.querySelectorAll("body *"));
  function scrolls(element) { return element.closest(".scroll, .strip, pre, svg") !== null; }
  var overflowing = all.filter(function (element) {
    return !scrolls(element) && element.getBoundingClientRect().right > root.clientWidth + 1;
  }).map(function (element) { return element.tagName + "." + (element.getAttribute("class") || ""); });
  var texts = Array.prototype.slice.call(page.querySelectorAll("svg.plot")).filter(function (svg) {
    return svg.getBoundingClientRect().width > 0 && svg.querySelector("text");
  }).map(function (svg) {
    var text = parseFloat(svg.querySelector("text").getAttribute("font-size"));
    return text * svg.getBoundingClientRect().width / svg.viewBox.baseVal.width;
  });
  var empty = ["h1", "main section", ".badge, .share", "svg.plot"].filter(function (selector) {
    var element = page.querySelector(selector);
    return !element || element.getBoundingClientRect().width < 20 || element.getBoundingClientRect().height < 10;
  });
  var filters = page.getElementById("filters"), shown = null;
  if (filters) {
    filters.elements.state.value = "fail";
    filters.dispatchEvent(new frame.contentWindow.Event("input", { bubbles: true }));
    shown = page.querySelectorAll(".matrix > tbody:not([hidden])").length;
  }
  var fault = page.getElementById("first-fault");
  document.getElementById("measured").textContent = JSON.stringify({
    width: root.clientWidth, scrolls: root.scrollWidth, overflowing: overflowing.slice(0, 5), empty: empty,
    smallest: texts.length ? Math.min.apply(null, texts) : null,
    dark: frame.contentWindow.matchMedia("(prefers-color-scheme: dark)").matches,
    background: frame.contentWindow.getComputedStyle(page.body).backgroundColor, shown: shown,
    afterFault: fault && root.clientWidth - fault.getBoundingClientRect().right
  });
};
</script>"#;

/// Returns the browser: `LIFEBOAT_CHROMIUM`, or the first one in `PATH`.
fn chromium() -> PathBuf {
    if let Some(named) = std::env::var_os("LIFEBOAT_CHROMIUM").filter(|named| !named.is_empty()) {
        return PathBuf::from(named);
    }
    let path = std::env::var_os("PATH").unwrap_or_default();
    let names = ["chromium", "chromium-browser", "google-chrome"];
    let mut found = std::env::split_paths(&path)
        .flat_map(|directory| names.map(|name| directory.join(name)))
        .filter(|file| file.is_file());
    found
        .next()
        .expect("Chromium not found in PATH; install it or set LIFEBOAT_CHROMIUM")
}

/// A running browser. Its process group is killed on drop.
struct Browser {
    child: Child,
    group: Pid,
}

impl Drop for Browser {
    fn drop(&mut self) {
        // The processes may have exited already.
        let _ended = kill_process_group(self.group, Signal::KILL);
        let _reaped = self.child.wait();
    }
}

/// Runs the browser until it exits, and checks that its processes and its profile are gone.
async fn browse(directory: &Path, is_dark: bool, more: &[&str]) -> Called {
    let profile = TempDir::new_in(directory).unwrap();
    let (out, err) = (directory.join("out"), directory.join("err"));
    let mut command = Command::new(chromium());
    command
        .args([
            "--headless",
            "--no-sandbox",
            "--disable-gpu",
            "--hide-scrollbars",
        ])
        .args(["--allow-file-access-from-files", "--enable-logging=stderr"])
        .args([
            "--disable-dev-shm-usage",
            "--no-first-run",
            "--disable-breakpad",
        ])
        .arg(format!("--user-data-dir={}", profile.path().display()))
        .arg(format!(
            "--blink-settings=preferredColorScheme={}",
            u8::from(!is_dark)
        ))
        .args(more)
        .stdin(Stdio::null())
        .stdout(fs::File::create(&out).unwrap())
        .stderr(fs::File::create(&err).unwrap())
        .process_group(0);
    let child = command.spawn().unwrap();
    let group = Pid::from_child(&child);
    let mut browser = Browser { child, group };
    let child = Mutex::new(&mut browser.child);
    let ended = until(PAGE_TIMEOUT, || async {
        match child.lock().unwrap().try_wait().unwrap() {
            Some(status) => Probe::Ready(status),
            None => Probe::Pending(format!("the browser is still running: {more:?}")),
        }
    });
    let status = ended.await.unwrap();
    let gone = until(EXIT_TIMEOUT, || async {
        match test_kill_process_group(group) {
            Ok(()) => Probe::Pending(String::from("processes of the browser are still running")),
            Err(_) => Probe::Ready(()),
        }
    });
    gone.await.unwrap();
    drop(browser);
    let path = profile.path().to_owned();
    profile.close().unwrap();
    assert!(!path.exists(), "the profile was not deleted");
    Called {
        code: status.code(),
        stdout: fs::read_to_string(out).unwrap(),
        stderr: String::from_utf8_lossy(&fs::read(err).unwrap()).into_owned(),
    }
}

/// Opens a report at one width, in light or dark mode, and returns the measurements.
async fn measure(directory: &Path, html: &Path, width: u32, is_dark: bool) -> Value {
    let wrapper = directory.join("measure.html");
    let text = MEASURE.replace("PAGE", &format!("file://{}", html.display()));
    fs::write(&wrapper, text.replace("WIDTH", &width.to_string())).unwrap();
    let address = format!("file://{}", wrapper.display());
    let arguments = [
        "--dump-dom",
        "--virtual-time-budget=5000",
        "--window-size=1400,1000",
        &address,
    ];
    let called = browse(directory, is_dark, &arguments).await.expect_code(0);
    assert!(
        !called.stderr.contains("CONSOLE"),
        "the console has messages: {}",
        called.stderr
    );
    let measured = called.stdout.split("<pre id=\"measured\">").nth(1).unwrap();
    let measured = measured.split("</pre>").next().unwrap();
    serde_json::from_str(measured).unwrap_or_else(|error| panic!("{error}: {measured}"))
}

/// Opens a report at both widths, in light and dark mode, and checks each layout.
async fn expect_layout(html: &Path) -> Vec<Value> {
    let directory = tempfile::tempdir().unwrap();
    let mut all = Vec::new();
    for width in WIDTHS {
        for is_dark in [false, true] {
            let measured = measure(directory.path(), html, width, is_dark).await;
            let what = format!("{} at {width}, dark: {is_dark}: {measured}", html.display());
            assert_eq!(measured["width"], width, "{what}");
            assert_eq!(measured["dark"], is_dark, "{what}");
            assert!(
                measured["scrolls"].as_u64() <= measured["width"].as_u64(),
                "the page scrolls sideways: {what}"
            );
            assert_eq!(measured["overflowing"], Value::Array(Vec::new()), "{what}");
            assert_eq!(measured["empty"], Value::Array(Vec::new()), "{what}");
            let smallest = measured["smallest"].as_f64();
            assert!(smallest.is_none_or(|size| size >= MIN_TEXT_SIZE), "{what}");
            all.push(measured);
        }
    }
    assert_ne!(
        all[0]["background"], all[1]["background"],
        "light and dark mode have the same background"
    );
    expect_screenshots(directory.path(), html).await;
    all
}

/// Takes screenshots in light and dark mode. Expects that they have content and differ.
async fn expect_screenshots(directory: &Path, html: &Path) {
    let address = format!("file://{}", html.display());
    let screenshot = async |is_dark: bool| {
        let file = directory.join(format!("dark-{is_dark}.png"));
        let option = format!("--screenshot={}", file.display());
        let arguments = [option.as_str(), "--window-size=1280,1600", &address];
        let _called = browse(directory, is_dark, &arguments).await.expect_code(0);
        fs::read(file).unwrap()
    };
    let (light, dark) = (screenshot(false).await, screenshot(true).await);
    for image in [&light, &dark] {
        assert!(image.starts_with(b"\x89PNG"), "not a PNG file");
        assert!(
            image.len() > 30_000,
            "the page is empty: {} bytes",
            image.len()
        );
    }
    assert_ne!(light, dark);
}

#[tokio::test]
async fn drill_report_fits_all_screens_and_prints() {
    let lifeboat = Lifeboat::new();
    let scenario = losing(&lifeboat);
    let directory = run(&lifeboat, &scenario, 10);
    let (html, _) = report(&lifeboat, &directory);
    for measured in expect_layout(&html).await {
        assert!(measured["afterFault"].as_f64() >= Some(0.0), "{measured}");
    }
    let home = lifeboat.home.path();
    let option = format!("--print-to-pdf={}", home.join("page.pdf").display());
    let address = format!("file://{}", html.display());
    let _called = browse(home, false, &[&option, &address])
        .await
        .expect_code(0);
    assert!(
        fs::read(home.join("page.pdf"))
            .unwrap()
            .starts_with(b"%PDF")
    );
}

#[tokio::test]
async fn restore_test_report_fits_all_screens() {
    let lifeboat = Lifeboat::new();
    let (html, _) = report(&lifeboat, &restore_test(&lifeboat));
    let _measured = expect_layout(&html).await;
}

#[tokio::test]
async fn matrix_report_fits_all_screens_and_filters_drills() {
    let lifeboat = Lifeboat::new();
    let record = track_record(&lifeboat);
    let (html, _) = report(&lifeboat, &record);
    let table: Value = serde_json::from_slice(&fs::read(record).unwrap()).unwrap();
    let has_failures = |row: &&Value| {
        let mut cells = row["cells"].as_object().unwrap().values();
        cells.any(|cell| cell["failed"].as_u64() > Some(0))
    };
    let failing = table["rows"]
        .as_array()
        .unwrap()
        .iter()
        .filter(has_failures)
        .count();
    for measured in expect_layout(&html).await {
        assert_eq!(measured["shown"], failing, "{measured}");
    }
}
