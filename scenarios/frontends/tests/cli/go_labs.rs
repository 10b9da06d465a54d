//! `exec` on a Go test that starts its server as a separate program, as the labs of MIT 6.5840 do.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use stormglass_sim::process::{Program, debugger};
use tempfile::TempDir;

use crate::Test;
use crate::executables::story;
use crate::shell::{Finished, call, finish};

pub(crate) const TESTS: &[Test] = &[
    ("go_labs::a_server_is_never_stale", a_server_is_never_stale),
    ("go_labs::a_failure_has_the_goroutines_of_all_processes", a_failure_has_the_goroutines_of_all_processes),
    ("go_labs::a_passing_test_runs_once_and_verbosely", a_passing_test_runs_once_and_verbosely),
    ("go_labs::idle_threads_wake_less_often", idle_threads_wake_less_often),
];

const SERVER: &str = r#"package main
import ("lab/store"; "sync"; "time")
func stuck(lock *sync.Mutex) { lock.Lock() }
func main() {
    var lock sync.Mutex
    lock.Lock()
    for i := 0; i < 2; i++ { go stuck(&lock) }
    time.Sleep(store.Lifetime * time.Hour)
}
"#;

const STORE: &str = "package store\nconst Lifetime = 1\n";

const STORE_TEST: &str = r#"package store
import ("os"; "os/exec"; "testing"; "time")
func withServer(t *testing.T, check func()) {
    here, _ := os.Getwd(); server := exec.Command(here + "/../main/server")
    if err := server.Start(); err != nil { t.Fatal(err) }
    defer server.Wait()
    defer server.Process.Kill()
    time.Sleep(time.Second)
    check()
}
func TestFails(t *testing.T) { withServer(t, func() { t.Fatal("no agreement") }) }
func TestPasses(t *testing.T) { withServer(t, func() {}) }
func TestOld(t *testing.T) { if err := exec.Command("testdata/old").Start(); err != nil { t.Fatal(err) } }
func TestAlone(t *testing.T) { for i := 0; i < 30; i++ { t.Log("fine") } }
"#;

fn module() -> Option<TempDir> {
    Program::new("go").find().inspect_err(|why| println!("SKIPPED: {why}")).ok()?;
    let folder = story("", "")?;
    for (name, text) in [
        ("go.mod", "module lab\ngo 1.19\n"),
        ("main/server.go", SERVER),
        ("store/store.go", STORE),
        ("store/store_test.go", STORE_TEST),
    ] {
        let path = folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }
    Some(folder)
}

const BUILD: &str = "go build -o ../main/server ../main/server.go";

fn build(module: &Path) {
    finish(Command::new("sh").args(["-c", BUILD]).current_dir(module.join("store"))).code(0);
}

fn exec(module: &Path, options: &str, flags: &str) -> Finished {
    call(&module.join("store"), &format!("exec {options} --max-stall 0 -- go test -vet=off {flags}"))
}

const CAMPAIGN: &str = "--from 1 --seeds 1 --shrink-time 0";

fn a_server_is_never_stale() {
    let Some(folder) = module() else { return };
    let module = folder.path();
    exec(module, CAMPAIGN, "-run Passes").code(1).stdout(BUILD);
    build(module);
    let passed = exec(module, CAMPAIGN, "-run Passes").code(0);
    assert!(!passed.out.contains("SIGKILL"), "{}", passed.out);
    // The package has only a constant, so the server contains none of its code.
    let edited = module.join("store/store.go").metadata().unwrap().modified().unwrap();
    let server = fs::File::open(module.join("main/server")).unwrap();
    server.set_modified(edited - Duration::from_secs(1)).unwrap();
    for options in [CAMPAIGN, "--seed 1"] {
        exec(module, options, "-run Passes").code(64).stderr("older than store.go").stderr(BUILD);
    }
    exec(module, CAMPAIGN, "-run Alone").code(0);
    let old = module.join("store/testdata/old");
    fs::create_dir(old.parent().unwrap()).unwrap();
    fs::hard_link(module.join("main/server"), old).unwrap();
    exec(module, CAMPAIGN, "-run Old").code(0);
    build(module);
    exec(module, CAMPAIGN, "-run Passes").code(0);
}

fn a_failure_has_the_goroutines_of_all_processes() {
    let Some(folder) = module() else { return };
    build(folder.path());
    let found = exec(folder.path(), CAMPAIGN, "").code(1).stdout("failed test: TestFails\n  | no agreement");
    if debugger::IS_SUPPORTED {
        found
            .stdout("store.TestFails (store_test.go:11)")
            .stdout("  server:\n")
            .stdout("2 in sync.(*Mutex).Lock\n        main.stuck (server.go:3)");
        exec(folder.path(), "--seed 1", "-run Fails").code(1).stderr("main.stuck (server.go:3)");
    }
}

fn a_passing_test_runs_once_and_verbosely() {
    let Some(folder) = module() else { return };
    let [plain, verbose] = ["-run Alone", "-run Alone -v"]
        .map(|flags| exec(folder.path(), "--seed 1", flags).code(0).stdout("--- PASS: TestAlone").err);
    assert_eq!(plain, verbose);
    assert!(!plain.contains("again"), "{plain}");
}

fn idle_threads_wake_less_often() {
    const TIMERS: &str = "package main
import \"time\"
func main() {
    for i := 0; i < 8; i++ {
        go func(period time.Duration) { for { time.Sleep(period) } }(time.Duration(7000 + 531 * i) * time.Microsecond)
    }
    time.Sleep(time.Second)
}";
    let Some(folder) = module() else { return };
    let folder = folder.path();
    fs::write(folder.join("timers.go"), TIMERS).unwrap();
    finish(Command::new("go").args(["build", "timers.go"]).current_dir(folder)).code(0);
    let calls = |options: &str| {
        let count = |seed| {
            call(folder, &format!("exec --seed {seed} {options}--trace findings/t.jsonl -- ./timers"))
                .code(0);
            fs::read_to_string(folder.join("findings/t.jsonl"))
                .unwrap()
                .matches(r#""event":"syscall""#)
                .count()
        };
        (1..=4).map(count).min().unwrap()
    };
    fs::create_dir(folder.join("findings")).unwrap();
    let (late, exact) = (calls("--max-stall 16ms "), calls("--max-stall 1ms "));
    assert!(2 * late < exact, "{late} of {exact}");
}
