//! Tests the `--html` reports in headless Chromium. The tests are skipped if it is not installed.

mod chromium;
#[cfg(feature = "raft")]
mod readme;

use std::path::{Path, PathBuf};
use std::process::Command;

use chromium::Browser;

/// A text that does something wherever it is taken for more than text.
const HOSTILE: &str = r#"</script></title></svg><script>document.title='TAKEN'</script><img src=x onerror="document.title='TAKEN'">'"`${document.title='TAKEN'}"#;

/// Runs `stormglass` in `folder`. The exit code is that of the verdict.
fn stormglass(folder: &Path, arguments: &[&str]) -> Option<String> {
    let has_stories = cfg!(feature = "kv") || !arguments.iter().any(|word| word.starts_with("kv/"));
    let program = has_stories.then_some(env!("CARGO_BIN_EXE_stormglass"))?;
    let ran = Command::new(program)
        .args(arguments)
        .env_remove("CARGO")
        .current_dir(folder)
        .output()
        .expect("starts");
    assert!(ran.status.code().is_some_and(|code| code < 64), "{}", String::from_utf8_lossy(&ran.stderr));
    Some(String::from_utf8(ran.stdout).expect("text"))
}

/// Runs that fail. The second one holds without its faults.
const LOST_REPLY: &str = "kv/lost_reply:1:err-version-after-resend";
const TWO_HOLDERS: &str = "kv/two_lock_holders:38:maybe-takes-lock";

/// Returns a browser and the HTML report of a run that fails.
fn page_of_a_failure(folder: &Path, run: &str) -> Option<(Browser, PathBuf)> {
    let browser = Browser::start()?;
    let run = ["replay", run, "--html", "page.html"];
    let printed = stormglass(folder, &run)?;
    let page = folder.join("page.html");
    assert!(printed.contains("report:  file://"), "the terminal has a link: {printed}");
    Some((browser, page))
}

#[test]
fn a_page_opens_without_errors_and_explains_a_failure() {
    let folder = tempfile::tempdir().expect("a folder");
    let Some((mut browser, page)) = page_of_a_failure(folder.path(), LOST_REPLY) else { return };
    browser.open(&page);
    assert_eq!(browser.complaints(), Vec::<&serde_json::Value>::new());
    assert_eq!(browser.evaluate("document.getElementById('verdict').textContent"), "VIOLATED");

    // The violation is shown, and a click on it shows its causes.
    let causes = "document.querySelector('.steps .violation button').click(); \
                  document.querySelectorAll('#details ol')[0].textContent";
    let causes = browser.evaluate(causes);
    assert!(causes.as_str().is_some_and(|causes| causes.contains("Put")), "{causes}");

    // Expanding a collapsed group of steps shows more rows.
    let rows = "document.querySelectorAll('.steps li:not(.fold)').length";
    let before = browser.evaluate(rows).as_u64();
    browser.evaluate("document.querySelector('.steps .fold button').click()");
    assert!(browser.evaluate(rows).as_u64() > before, "more steps than {before:?} are shown");

    // The search finds payloads, and goes to the steps.
    let search = "const box = document.getElementById('search'); box.value = 'version 7'; \
                  box.dispatchEvent(new Event('input')); \
                  box.dispatchEvent(new KeyboardEvent('keydown', { key: 'Enter' })); \
                  document.querySelector('.steps .picked').className";
    assert_eq!(browser.evaluate(search), "picked hit");
    assert_eq!(browser.complaints(), Vec::<&serde_json::Value>::new());
}

#[cfg(feature = "mapreduce")]
#[test]
fn the_only_delay_that_a_failure_needs_gets_the_highlight() {
    let Some(mut browser) = Browser::start() else { return };
    let folder = tempfile::tempdir().expect("a folder");
    stormglass(folder.path(), &["shrink", "mapreduce/swarm:1048:merges-attempts", "--html", "page.html"]);
    browser.open(&folder.path().join("page.html"));
    let highlight = browser.evaluate("document.querySelector('#facts .chip')?.textContent ?? ''");
    assert!(highlight.as_str().is_some_and(|text| text.contains("it arrives after")), "{highlight}");
}

#[test]
fn a_link_opens_an_event() {
    let folder = tempfile::tempdir().expect("a folder");
    let Some((mut browser, page)) = page_of_a_failure(folder.path(), LOST_REPLY) else { return };
    browser.open(&page);
    let link = "document.querySelector('.steps .message button').click(); location.hash";
    let link = browser.evaluate(link);
    let text = browser.evaluate("document.querySelector('.steps .picked').textContent");
    browser.open(Path::new(&format!("{}{}", page.display(), link.as_str().expect("a link"))));
    assert_eq!(browser.evaluate("document.querySelector('.steps .picked').textContent"), text);
}

/// A trace may come from anybody: nothing in it may run, load anything, or leave its element.
#[test]
fn hostile_text_stays_text() {
    let Some(mut browser) = Browser::start() else { return };
    let folder = tempfile::tempdir().expect("a folder");
    let bad = serde_json::to_string(HOSTILE).expect("text");
    let quoted = serde_json::to_string(&format!("\"{HOSTILE}\"")).expect("text");
    let trace = format!(
        r#"{{"id":1,"at":1,"node":{bad},"event":"send","to":"b","kind":{bad},"payload":{bad},"bytes":1}}
{{"id":2,"at":9,"node":"b","event":"deliver","from":{bad},"sent":1,"kind":{bad}}}
{{"at":9,"node":"b","event":"state","cause":2,"name":{bad},"value":{bad}}}
{{"at":9,"node":"b","event":"client","cause":2,"client":1,"number":1,"what":"call","message":{bad}}}
{{"at":9,"node":"b","event":"log","cause":2,"level":{bad},"target":{bad},"message":{bad}}}
{{"id":5,"at":9,"node":"b","event":"send","cause":2,"to":{bad},"kind":"tcp data","payload":{bad}}}
{{"id":6,"at":9,"node":"b","event":"disk","cause":2,"op":"write","path":{bad},"payload":{quoted}}}
{{"id":7,"at":9,"node":"b","event":"disk","cause":2,"op":"power_loss","path":"/","message":{bad}}}
{{"at":9,"node":"b","event":"wait","what":"task","message":{quoted}}}
{{"id":3,"at":10,"node":"b","event":"node","cause":2,"what":{bad}}}
{{"id":4,"at":11,"node":"b","event":"finding","cause":2,"kind":{bad},"message":{bad}}}
"#
    );
    std::fs::write(folder.path().join("trace.jsonl"), trace).expect("written");
    if stormglass(folder.path(), &["explain", "trace.jsonl", "--html", "page.html"]).is_none() {
        return;
    }
    browser.open(&folder.path().join("page.html"));
    browser.evaluate("document.getElementById('more').click()");
    for place in
        [".steps .message", ".steps .note", ".steps .disk", ".steps .loss", "#facts .chip", "#facts li"]
    {
        let texts = format!("[...document.querySelectorAll('{place}')].map(row => row.textContent)");
        let are_text = browser.evaluate(&format!("{texts}.some(text => text.includes('</svg><script>'))"));
        assert_eq!(are_text, true, "{place}: {}", browser.evaluate(&texts));
    }
    browser.evaluate("document.querySelectorAll('.steps button').forEach(button => button.click())");
    let scripts = browser.evaluate("document.querySelectorAll('script').length");
    let others = browser.evaluate("document.querySelectorAll('img, iframe, object, link, base').length");
    assert_eq!((scripts.as_u64(), others.as_u64()), (Some(2), Some(0)));
    assert_eq!(browser.evaluate("document.title"), "trace.jsonl");
    let shown = browser.evaluate("document.getElementById('title').textContent");
    assert!(HOSTILE.ends_with(shown.as_str().expect("text")), "{shown}");
    assert_eq!(browser.complaints(), Vec::<&serde_json::Value>::new());

    // The same for a history, with the name of its file.
    let name = "<img src=x onerror=alert(1)>.jsonl";
    let history = format!(r#"{{"client":{bad},"op":"get","key":{bad},"output":{bad},"call":1,"return":2}}"#);
    std::fs::write(folder.path().join(name), history).expect("written");
    stormglass(folder.path(), &["check", name, "--model", "kv", "--html", "page.html"]);
    browser.open(&folder.path().join("page.html"));
    browser.evaluate("document.querySelectorAll('.steps button').forEach(button => button.click())");
    assert_eq!(browser.evaluate("document.querySelectorAll('script').length"), 2);
    assert_eq!(browser.evaluate("document.querySelectorAll('img, iframe, object, link, base').length"), 0);
    assert_eq!(browser.evaluate("document.title"), name);
    assert_eq!(browser.complaints(), Vec::<&serde_json::Value>::new());
}

#[test]
fn every_operation_of_a_history_is_drawn_and_labelled() {
    let Some(mut browser) = Browser::start() else { return };
    let folder = tempfile::tempdir().expect("a folder");
    // The first read is wrong already.
    let read =
        |n| format!(r#"{{"client":{},"op":"get","output":{n},"call":{n}0,"return":{n}5}}"#, n % 3) + "\n";
    std::fs::write(folder.path().join("h"), (1..=30).map(read).collect::<String>()).expect("a file");
    if stormglass(folder.path(), &["check", "h", "--model", "register", "--html", "page.html"]).is_none() {
        return;
    }
    browser.open(&folder.path().join("page.html"));
    for selector in [".span.operation", "text.label", ".steps .operation"] {
        assert_eq!(browser.evaluate(&format!("document.querySelectorAll('{selector}').length")), 30);
    }
    assert_eq!(browser.complaints(), Vec::<&serde_json::Value>::new());
}

/// The HTML report for a checked history shows the operations and the conflicts between them.
#[test]
fn a_cycle_of_transactions_is_drawn() {
    let Some(mut browser) = Browser::start() else { return };
    let folder = tempfile::tempdir().expect("a folder");
    let history = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/examples/write_skew.edn");
    let history = history.to_str().expect("a path in Unicode");
    let check =
        ["check", history, "--model", "list-append", "--level", "serializable", "--html", "page.html"];
    if stormglass(folder.path(), &check).is_none() {
        return;
    }
    browser.open(&folder.path().join("page.html"));
    let arrows = browser.evaluate("document.querySelectorAll('path.cycle').length");
    assert_eq!(arrows, 2, "one transaction before the other, and the other before it");
    let facts = "document.querySelector('.steps .contradicts button').click(); document.getElementById('details').textContent";
    let facts = browser.evaluate(facts);
    assert!(facts.as_str().is_some_and(|facts| facts.contains("comes first")), "{facts}");
    assert_eq!(browser.complaints(), Vec::<&serde_json::Value>::new());
}

#[test]
fn a_campaign_has_a_page_that_links_to_its_failures() {
    let Some(mut browser) = Browser::start() else { return };
    let folder = tempfile::tempdir().expect("a folder");
    let fuzz = "fuzz kv/lost_reply --bug err-version-after-resend --seeds 3 --from 1 --html pages";
    if stormglass(folder.path(), &fuzz.split(' ').collect::<Vec<_>>()).is_none() {
        return;
    }
    browser.open(&folder.path().join("pages/index.html"));
    let link = browser.evaluate("document.querySelector('#failures a').getAttribute('href')");
    browser.open(&folder.path().join("pages").join(link.as_str().expect("a link")));
    let needed = browser.evaluate("document.getElementById('facts').textContent");
    assert!(needed.as_str().is_some_and(|facts| facts.contains("Shrunk to")), "{needed}");
    assert_eq!(browser.complaints(), Vec::<&serde_json::Value>::new());

    // A single shard of a campaign also gets an HTML report, which names the missing shards.
    let part =
        "fuzz kv/lost_reply --bug err-version-after-resend --seeds 3 --from 1 --shard 1/2 --json part.json";
    let merge = "merge part.json --html merged";
    for line in [part, merge] {
        stormglass(folder.path(), &line.split(' ').collect::<Vec<_>>());
    }
    browser.open(&folder.path().join("merged/index.html"));
    let header = browser.evaluate("document.querySelector('header').textContent");
    assert!(header.as_str().is_some_and(|header| header.contains("parts are missing: 2/2")), "{header}");
    // The bug violates a claim, an invariant and linearizability.
    assert_eq!(browser.evaluate("document.querySelectorAll('#failures a').length"), 3);
}

/// The same run without its faults stands beside the first when the reader asks for it.
#[test]
fn a_run_is_compared_with_one_without_faults() {
    let folder = tempfile::tempdir().expect("a folder");
    let Some((mut browser, page)) = page_of_a_failure(folder.path(), TWO_HOLDERS) else { return };
    browser.open(&page);
    let heights = "[...document.querySelectorAll('.steps .difference')].map(row => row.getBoundingClientRect().top).join()";
    assert_eq!(browser.evaluate(heights), "");
    browser.evaluate("document.getElementById('beside').click()");
    let tops = browser.evaluate(heights);
    let tops: Vec<&str> = tops.as_str().expect("text").split(',').collect();
    assert!(tops.len() == 2 && tops[0] == tops[1], "the first difference stands at one height: {tops:?}");
    assert_eq!(browser.complaints(), Vec::<&serde_json::Value>::new());
}

#[test]
fn the_logs_of_a_cluster_are_searchable_and_stay_text() {
    let Some(mut browser) = Browser::start() else { return };
    let folder = tempfile::tempdir().expect("a folder");
    let line = |at: u64, event: &str, message: &str| {
        format!(
            "{}\n",
            serde_json::json!({"at": at, "node": HOSTILE, "event": event, "what": HOSTILE, "message": message})
        )
    };
    let mut trace = line(1, "log", "starting").repeat(40) + &line(2, "node", "");
    trace.extend([
        line(3, "log", &format!("panic: {HOSTILE}")),
        line(3, "log", &format!("\tframe {HOSTILE}")),
    ]);
    std::fs::write(folder.path().join("trace.jsonl"), trace + &line(4, "finding", "a: b")).expect("written");
    if stormglass(folder.path(), &["explain", "trace.jsonl", "--html", "page.html"]).is_none() {
        return;
    }
    browser.open(&folder.path().join("page.html"));
    let search = "const box = document.getElementById('log-search'); box.value = 'FRAME fatal'; \
                  box.dispatchEvent(new Event('input')); document.getElementById('log-hits').textContent";
    assert_eq!(browser.evaluate(search), "1 entry");
    for place in ["#lanes title", "#key-lines summary span", "#log-list pre"] {
        let text = browser.evaluate(&format!("document.querySelector('{place}').textContent"));
        assert!(text.as_str().is_some_and(|text| text.contains(HOSTILE)), "{place}: {text}");
    }
    assert_eq!(browser.evaluate("document.querySelectorAll('script, img').length"), 2);
    assert_eq!(browser.complaints(), Vec::<&serde_json::Value>::new());
}

#[test]
fn a_disputed_value_and_its_files_stay_text() {
    let Some(mut browser) = Browser::start() else { return };
    let folder = tempfile::tempdir().expect("a folder");
    let bad = "<img src=x onerror=alert(1)>(";
    let trace = format!(
        r#"{{"at":1,"node":"c","event":"client","what":"call","message":"put {bad}"}}
{{"id":1,"at":2,"node":"{bad}","event":"disk","op":"write","path":"{bad}"}}
{{"at":2,"node":"{bad}","event":"found","inode":1,"path":"{bad}","readable":1}}
{{"at":3,"node":"c","event":"client","what":"return","message":"put {bad}"}}
{{"at":4,"node":"world","event":"order","operations":[0],"disputed":{{"value":"{bad}","is_distinctive":true,"write":0,"since":0,"reads":[]}}}}
"#
    );
    std::fs::write(folder.path().join("trace.jsonl"), trace).expect("written");
    stormglass(folder.path(), &["explain", "trace.jsonl", "--html", "page.html"]);
    browser.open(&folder.path().join("page.html"));
    for place in ["#trail h2", "#trail .notable span", "#trail em", "#latency title"] {
        let text = browser.evaluate(&format!("document.querySelector('{place}').textContent"));
        assert!(text.as_str().is_some_and(|text| text.contains(bad)), "{place}: {text}");
    }
    assert_eq!(browser.evaluate("document.querySelectorAll('script, img').length"), 2);
    assert_eq!(browser.complaints(), Vec::<&serde_json::Value>::new());
}
