//! Through the re-export, a story test still finds, shrinks, explains and keeps a failure.

extern crate stormglass_test as stormglass;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use stormglass::Stage;

#[stormglass::story(edition = 2, seeds = 20)]
#[ignore = "it fails, and another test reads its output"]
async fn fails(stage: Stage) {
    for step in stage.each("steps", 0..10) {
        stormglass::sim::time::sleep(Duration::from_secs(1)).await;
        assert_ne!(step, 7, "an unlucky step");
    }
}

fn run(folder: &Path, arguments: &[&str], code: i32) -> String {
    let mut command = Command::new(std::env::current_exe().unwrap());
    let ran = command.args(arguments).current_dir(folder).output().unwrap();
    let output = String::from_utf8([ran.stdout, ran.stderr].concat()).unwrap();
    assert_eq!(ran.status.code(), Some(code), "{output}");
    output
}

#[test]
fn a_failure_is_shrunk_reported_and_replayed() {
    let folder = tempfile::tempdir().unwrap();
    let first = run(folder.path(), &["--ignored"], 101);
    for text in ["an unlucky step", "one operation", "report:  file://", "kept:"] {
        assert!(first.contains(text), "{first}");
    }
    let second = run(folder.path(), &["--ignored"], 101);
    assert!(second.contains("one operation") && !second.contains("kept:"), "{second}");
}
