//! Tests `stormglass cargo`, and that races between threads are found and shown in the HTML report.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;

use stormglass::Story;
use stormglass_harness::internal::RemarkKind;
use stormglass_sim::{process, time};

use crate::Test;
use crate::shell::{call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("a_race_of_threads_shrinks_to_one_preemption_which_the_page_shows", shrinks),
    ("a_process_does_not_depend_on_the_runs_before_it", repeats),
    ("cargo_builds_programs_with_points_that_only_a_world_uses", builds),
    ("cargo_says_if_the_compiler_inserts_no_points", no_points),
    ("an_optimised_test_finds_a_race_by_its_line_tables_or_says_that_it_cannot", line_tables),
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
    assert!(Command::new("cp").arg(folder.path().join("script")).arg(&rustc).status().unwrap().success());
    fs::set_permissions(&rustc, fs::Permissions::from_mode(0o755)).unwrap();
    finish(command(folder.path(), "cargo build").env("RUSTC", rustc).env_remove("CARGO_TARGET_DIR"))
        .code(64)
        .stderr("inserts no preemption points");
}

/// Returns a call of rustc that can use the latest build of a library of this workspace, under `name`.
pub(crate) fn rustc_with(name: &str, library: &str) -> Command {
    let entries =
        |folder: &Path| fs::read_dir(folder).into_iter().flatten().map(|entry| entry.unwrap().path());
    // Cargo has all libraries in the folder of this test, or each in its own `build/PACKAGE/HASH/out`.
    let own = std::env::current_exe().unwrap().with_file_name("");
    let folders = match own.ancestors().nth(3).filter(|_| own.ends_with("out")) {
        Some(build) => {
            entries(build).flat_map(|package| entries(&package)).map(|it| it.join("out")).collect()
        }
        None => vec![own.clone()],
    };
    let builds = folders.iter().flat_map(|folder| entries(folder)).filter(|file| {
        let file = file.file_name().unwrap().to_string_lossy();
        file.starts_with(&format!("lib{library}-")) && file.ends_with(".rlib")
    });
    let latest = builds.max_by_key(|file| file.metadata().unwrap().modified().unwrap()).unwrap();
    let mut rustc = Command::new("rustc");
    rustc.arg("--edition=2024").arg(format!("--extern={name}={}", latest.display()));
    rustc.args(folders.iter().map(|folder| format!("-Ldependency={}", folder.display())));
    rustc
}

fn line_tables() {
    const TEST: &str = "use std::sync::atomic::{AtomicU64, Ordering::*};
        #[inline(never)]
        fn add(count: &AtomicU64) { count.store(std::hint::black_box(count.load(Acquire)) + 1, Release) }
        #[stormglass::story]
        fn counts() {
            let count = AtomicU64::new(0);
            let work = || (0..10).for_each(|_| add(&count));
            std::thread::scope(|scope| _ = [scope.spawn(work), scope.spawn(work)]);
            assert!(count.into_inner() == 20, \"an update is lost\");
        }";
    // Elsewhere only `stormglass cargo` places points.
    if !cfg!(target_arch = "x86_64") || !stormglass_sim::guard::IS_OPTIMISED {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("race.rs"), TEST).unwrap();
    let mut rustc = rustc_with("stormglass", "stormglass_harness");
    rustc.args(["--test", "-Copt-level=2", "-Cdebuginfo=line-tables-only", "race.rs"]);
    // This is the default since Rust 1.97.
    finish(rustc.arg("-Csymbol-mangling-version=v0").current_dir(&folder)).code(0);
    let fuzz = |change: &str| {
        finish(Command::new("objcopy").args([change, "race", "changed"]).current_dir(&folder)).code(0);
        let line = "--stormglass fuzz --from 1 --seeds 30 --jobs 1 --fail-fast";
        finish(Command::new(folder.path().join("changed")).args(line.split(' ')).current_dir(&folder))
    };
    for method in ["zlib", "zlib-gnu", "zstd"] {
        fuzz(&format!("--compress-debug-sections={method}")).code(1).stdout("an update is lost");
    }
    fuzz("--strip-debug").remark(RemarkKind::NoPreemptionPoints).stdout("a built-in race");
}
