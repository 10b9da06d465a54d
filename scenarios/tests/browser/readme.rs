//! Checks that the picture in the README shows what its command reports today.
//!
//! Pixels depend on the host's fonts, so the test compares the text of the page, which is stored with the picture.

use std::path::Path;
use std::{env, fs};

use crate::chromium::Browser;
use crate::stormglass;

const UPDATE: &str = "UPDATE_GOLDENFILES=1 cargo test -p stormglass -F raft --test browser readme";

const PAGE_TEXT: &str = "Array.from(document.querySelectorAll('header > *, .steps li'), \
                         part => part.innerText.replace(/\\s+/g, ' ').trim() + '\\n').join('')";

#[test]
fn the_picture_is_up_to_date() {
    let Some(mut browser) = Browser::start() else { return };
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let readme = fs::read_to_string(root.join("README.md")).expect("a README");
    let command = readme.lines().find_map(|line| line.strip_prefix("$ stormglass shrink "));
    let command = format!("shrink {}", command.expect("it shrinks a run"));
    let folder = tempfile::tempdir().expect("a folder");
    stormglass(folder.path(), &Vec::from_iter(command.split(' ')));
    browser.open(&folder.path().join("report.html"));
    let shown = browser.evaluate(PAGE_TEXT);
    let shown = shown.as_str().expect("a text");
    assert!(shown.contains("NOT LINEARIZABLE") && shown.contains("is cut off"), "{shown}");

    let stored = root.join("scenarios/tests/browser/raft-report.txt");
    if env::var_os("UPDATE_GOLDENFILES").is_some() {
        fs::write(&stored, shown).expect("writable");
        fs::write(root.join("docs/guides/raft-report.png"), browser.screenshot(1200, 850)).expect("writable");
    }
    assert_eq!(shown, fs::read_to_string(stored).expect("readable"), "run `{UPDATE}`");
}
