//! Tests `stormglass cargo`, and that races between threads are found and shown in the HTML report.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use stormglass::Story;
use stormglass_sim::{process, time};

use crate::Test;
use crate::shell::{call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("a_race_of_threads_shrinks_to_one_preemption_which_the_page_shows", shrinks),
    ("a_process_does_not_depend_on_the_runs_before_it", repeats),
    ("cargo_builds_programs_with_points_that_only_a_world_uses", builds),
    ("cargo_says_if_the_compiler_inserts_no_points", no_points),
];

pub(crate) fn stories() -> Vec<Story> {
    let ids = Story::new("threads/ids", "Fails with the id of a thread", |stage| async move {
        stage.world().process("node", || -> () { panic!("{:?}", std::thread::current().id()) });
        time::sleep(Duration::from_secs(1)).await;
    });
    vec![
        ids,
        Story::new("threads/counter", "No update is lost", |stage| async move {
            stage.world().process("node", || {
                let counter = AtomicU64::new(0);
                let add = || {
                    for _ in 0..100 {
                        let before = counter.load(SeqCst);
                        process::point();
                        counter.store(before + 1, SeqCst);
                    }
                };
                std::thread::scope(|scope| _ = [scope.spawn(add), scope.spawn(add)]);
                assert!(counter.into_inner() == 200, "an update is lost");
            });
            time::sleep(Duration::from_secs(1)).await;
        }),
    ]
}

fn shrinks() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "fuzz threads/counter --from 0 --seeds 10 --jobs 1 --schedule random").code(1);
    let files = fs::read_dir(folder.path().join("findings")).unwrap().map(|entry| entry.unwrap().file_name());
    let first = files.min().unwrap().into_string().unwrap();
    call(folder.path(), &format!("shrink findings/{first} --jobs 1 --output small.json"))
        .stdout("shrunk:  preemptions ")
        .stdout(" → 1\n");
    call(folder.path(), "replay small.json --html page.html").code(1);
    let page = fs::read_to_string(folder.path().join("page.html")).unwrap();
    assert!(page.contains(" is preempted") && page.contains("; thread "), "both sides are on the page");
}

fn repeats() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "fuzz threads/ids --from 0 --seeds 3 --jobs 1 --schedule random").code(1);
    let witness = |seed: u64| {
        let text = fs::read(folder.path().join(format!("findings/threads.ids-{seed}.json"))).unwrap();
        let finding: serde_json::Value = serde_json::from_slice(&text).unwrap();
        finding["expected"]["fall"]["witness"].as_str().unwrap().to_owned()
    };
    assert!(witness(0).starts_with("ThreadId("));
    assert_eq!(witness(0), witness(2));
    call(folder.path(), "replay threads/ids:2").code(1).stdout(&witness(2));
}

const PROGRAM: &str = "fn main() {
    let counter = std::sync::Mutex::new(0);
    let add = || for _ in 0..100 {
        let before = *counter.lock().unwrap();
        *counter.lock().unwrap() = racy::next(before);
    };
    std::thread::scope(|scope| _ = [scope.spawn(add), scope.spawn(add)]);
    println!(\"counted\");
    std::process::exit((counter.into_inner().unwrap() < 200 && std::env::args().len() > 1).into())
}";

const LIBRARY: &str = "/// ```
/// assert_eq!(racy::next(1), 2);
/// ```
pub fn next(number: u32) -> u32 { *std::sync::Arc::new(number).clone() + 1 }";

/// Returns a crate with a race, in a folder whose name has a space.
fn racy_crate() -> tempfile::TempDir {
    let folder = tempfile::Builder::new().prefix("a crate").tempdir().unwrap();
    fs::create_dir(folder.path().join("src")).unwrap();
    let manifest = "[package]\nname = \"racy\"\nedition = \"2024\"\n[workspace]\n";
    let files = [
        ("Cargo.toml", manifest),
        ("src/main.rs", PROGRAM),
        ("src/lib.rs", LIBRARY),
        ("build.rs", "fn main() {}"),
    ];
    files.iter().for_each(|(name, text)| fs::write(folder.path().join(name), text).unwrap());
    folder
}

fn builds() {
    let folder = racy_crate();
    let cargo = |line: &str| finish(command(folder.path(), line).env_remove("CARGO_TARGET_DIR"));
    cargo("cargo run --offline").code(0).stdout("counted");
    cargo("cargo test --offline --doc").code(0).stdout("1 passed");
    cargo("cargo build --target-dir elsewhere").code(64).stderr("CARGO_TARGET_DIR");
    assert!(!folder.path().join("target/debug").exists());

    use stormglass_sim::{Config, Schedule, Seed, Sim};
    let run = |seed, schedule| {
        let program = process::Program::new(folder.path().join("target/preempt/debug/racy")).arg("check");
        let config = Config { schedule, ..Config::default() };
        Sim::with(Seed(seed), config).run(|world| world.wait(world.exec("racy", program)))
    };
    let seed =
        (0..40).find(|seed| !run(*seed, Schedule::Random).unwrap().is_success()).expect("a lost update");
    assert_eq!(run(seed, Schedule::Random).digest, run(seed, Schedule::Random).digest);
}

fn no_points() {
    let folder = racy_crate();
    let rustc = folder.path().join("rustc");
    let script = "#!/bin/sh\nfor word; do shift; [ \"$word\" = -Cpasses=tsan ] || set -- \"$@\" \"$word\"; done\nexec rustc \"$@\"\n";
    // Written by another process: a fork of this one could hold the file open while it is to be executed.
    fs::write(folder.path().join("script"), script).unwrap();
    assert!(
        std::process::Command::new("cp")
            .arg(folder.path().join("script"))
            .arg(&rustc)
            .status()
            .unwrap()
            .success()
    );
    fs::set_permissions(&rustc, fs::Permissions::from_mode(0o755)).unwrap();
    finish(command(folder.path(), "cargo build").env("RUSTC", rustc).env_remove("CARGO_TARGET_DIR"))
        .code(64)
        .stderr("inserts no preemption points");
}
