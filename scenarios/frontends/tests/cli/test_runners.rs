//! Runs real test runners under many seeds, and checks how their results are grouped.

use std::collections::BTreeSet;
use std::fs;
use std::process::Command;

use stormglass_sim::process::Program;
use tempfile::TempDir;

use crate::Test;
use crate::executables::story;
use crate::shell::call;

pub(crate) const TESTS: &[Test] = &[
    ("test_runners::one_bug_has_one_id_for_each_symptom", one_bug_has_one_id_for_each_symptom),
    ("test_runners::skipped_go_tests_are_no_pass", skipped_go_tests_are_no_pass),
];

/// A test of a count that is always wrong, by a random amount in either direction.
const ORDERS: &str = r#"package shop
import ("crypto/rand"; "os"; "testing")
func TestShop(t *testing.T) {
    t.Run("orders", func(t *testing.T) {
        if os.Getenv("INTEGRATION") == "" { t.Skip() }
        drawn := make([]byte, 3)
        rand.Read(drawn)
        if drawn[0] < 128 { t.Log("the first request failed") }
        if drawn[1] < 128 { t.Fatalf("%d orders are lost: %v", drawn[2], drawn) }
        t.Fatalf("order %d is counted twice", drawn[2])
    })
}
func TestNothing(t *testing.T) {}
"#;

/// Returns a folder with the test program `shop.test` and a story that runs it.
fn built(source: &str) -> Option<TempDir> {
    let go = Program::new("go").find().inspect_err(|why| println!("SKIPPED: {why}")).ok()?;
    let folder = story("[[client]]\nname = 'c'\nrun = ['./shop.test']\nenv = { INTEGRATION = '1' }", "")?;
    fs::write(folder.path().join("shop_test.go"), source).unwrap();
    let arguments = "test -vet=off -c -o shop.test shop_test.go".split(' ');
    assert!(Command::new(go).args(arguments).current_dir(&folder).status().unwrap().success());
    Some(folder)
}

fn one_bug_has_one_id_for_each_symptom() {
    let ids = |source: &str, seeds: u32| {
        let ran =
            call(built(source)?.path(), &format!("fuzz s.toml --from {seeds} --seeds {seeds} --jobs 1"))
                .code(1)
                .stdout("; 2 distinct failures")
                .stdout("× c: TestShop/orders failed: order ");
        let counts =
            ran.out.lines().filter_map(|line| line.split_once(" × c: ")?.0.trim().parse::<u32>().ok());
        assert_eq!(counts.sum::<u32>(), seeds, "{}", ran.out);
        Some(BTreeSet::from_iter(ran.out.split(" id ").skip(1).map(|rest| rest[..10].to_owned())))
    };
    let Some(before) = ids(ORDERS, 50) else { return };
    assert_eq!(before.len(), 2);
    assert_eq!(ids(&ORDERS.replace('\n', "\n\n"), 16), Some(before));
}

fn skipped_go_tests_are_no_pass() {
    let Some(folder) = built(ORDERS) else { return };
    call(folder.path(), "exec --seeds 1 -- ./shop.test -test.run=Shop").code(3).stdout("no test ran");
    call(folder.path(), "exec --seed 1 -- ./shop.test -test.run=Shop").code(3).stdout("--- SKIP");
    call(folder.path(), "exec --seeds 1 -- ./shop.test").code(0);
}
