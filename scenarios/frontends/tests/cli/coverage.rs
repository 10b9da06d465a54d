//! Source coverage, the coverage of settings, and the list of what was never tested.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use serde_json::{Value, json};
use stormglass_sim::process::probes;
use tempfile::TempDir;

use crate::Test;
use crate::executables::story;
use crate::shell::{call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    (
        "coverage::killed_processes_are_covered_and_no_run_changes",
        killed_processes_are_covered_and_no_run_changes,
    ),
    ("coverage::own_folders_and_closures_are_kept", own_folders_and_closures_are_kept),
    ("coverage::shards_merge_their_coverage", shards_merge_their_coverage),
    ("coverage::a_killed_campaign_keeps_its_coverage", a_killed_campaign_keeps_its_coverage),
    ("coverage::programs_without_coverage_are_named", programs_without_coverage_are_named),
    (
        "coverage::a_program_called_node_and_its_lambda_are_covered",
        a_program_called_node_and_its_lambda_are_covered,
    ),
    ("coverage::values_are_dealt_counted_and_pinned", values_are_dealt_counted_and_pinned),
    ("coverage::a_finding_replays_by_value", a_finding_replays_by_value),
    ("coverage::faults_actions_and_assertions_are_listed", faults_actions_and_assertions_are_listed),
    (
        "coverage::forks_and_linked_processes_add_to_the_profile_of_llvm",
        forks_and_linked_processes_add_to_the_profile_of_llvm,
    ),
    ("coverage::coverage_adds_one_line_to_a_pass", coverage_adds_one_line_to_a_pass),
];

const SERVER: &str = "[settings]\nside = ['left', 'right']\n\
    [[node]]\nname = 'db'\nrun = ['./server', '{setting side}']\nready = 'serving'\nprocessors = 2\n\
    [[client]]\nname = 'c'\nrun = 'sh c.sh'\n[faults]\nsequence = [{ at = '1s', kind = 'power-losses', nodes = ['db'], for = '100ms' }]";

const MODES: &str = "[settings]\nmode = ['lazy', 'normal', 'eager']\n[[client]]\nname = 'c'\nrun = ['sh', 'c.sh', '{setting mode}']";
const FAILS_IF_EAGER: &str = "[ $1 != eager ]";

fn server(flags: &str) -> Option<TempDir> {
    let folder = story(SERVER, "sleep 2")?;
    fs::write(folder.path().join("server.c"), include_str!("coverage.c")).unwrap();
    finish(
        Command::new("cc")
            .args(flags.split(' '))
            .args(["-pthread", "-o", "server", "server.c"])
            .current_dir(&folder),
    )
    .code(0);
    if !probes::ARE_SUPPORTED {
        call(folder.path(), "fuzz s.toml --coverage c.info").code(64).stderr("needs Linux on x86-64");
        return None;
    }
    Some(folder)
}

fn campaign(folder: &Path, options: &str) -> Value {
    let ran = call(folder, &format!("fuzz s.toml --from 0 {options} --json"));
    serde_json::from_str(&ran.out).expect(&ran.err)
}

/// Returns the functions that an LCOV file marks as run.
fn functions_run(file: &Path) -> String {
    Vec::from_iter(fs::read_to_string(file).unwrap().lines().filter_map(|it| it.strip_prefix("FNDA:1,")))
        .join(" ")
}

fn killed_processes_are_covered_and_no_run_changes() {
    for flags in ["-g", "-O2 -gdwarf-4 -gz -static", "-O2 -g -flto"] {
        let Some(folder) = server(flags) else { return };
        let folder = folder.path();
        let covered = campaign(folder, "--seeds 10 --coverage c.info");
        assert_eq!(covered["stories"], campaign(folder, "--seeds 10")["stories"]);
        assert_eq!(functions_run(&folder.join("c.info")), "count in_child left main right");
        let lcov = fs::read_to_string(folder.join("c.info")).unwrap();
        assert!(lcov.contains("\nDA:11,1\n") && lcov.contains("\nDA:20,0\n"), "{lcov}");
        assert_eq!(covered["never_tested"][0]["name"], "compact");
        assert_eq!(fs::read_dir(folder.join("findings")).unwrap().count(), 0);
    }
}

fn own_folders_and_closures_are_kept() {
    let Some(folder) = server("-g") else { return };
    let folder = folder.path();
    let own = ["registry/src", "git/checkouts", "vendor/billing", "team@vienna", "rustlib", "lib/gcc"];
    let foreign =
        ["registry/src/index.crates.io-1949cf8c6b5b557f/a-1.0.0", "example.com/b@v1.2.3", "vendor/c"];
    let mut compiler = Command::new("c++");
    for (number, name) in own.iter().chain(&foreign).enumerate() {
        fs::create_dir_all(folder.join(name)).unwrap();
        fs::write(folder.join(name).join("f.cpp"), format!("int f{number}() {{ return 1; }}")).unwrap();
        compiler.arg(format!("{name}/f.cpp"));
    }
    fs::write(folder.join("vendor/c/.cargo-checksum.json"), "{}").unwrap();
    let main = "#include <unistd.h>
        int main(int count, char **) {
            auto often = [] { sleep(1); };
            auto never = [] { sleep(2); };
            write(1, \"serving\\n\", 8);
            for (;;) count < 9 ? often() : never();
        }";
    fs::write(folder.join("main.cpp"), main).unwrap();
    finish(compiler.args(["-g", "-o", "server", "main.cpp"]).current_dir(folder)).code(0);
    call(folder, "fuzz s.toml --from 0 --seeds 1 --coverage c.info").code(0).stdout("2 of 9 functions ran");
    let lcov = fs::read_to_string(folder.join("c.info")).unwrap();
    assert!(own.iter().all(|name| lcov.contains(&format!("{name}/f.cpp"))), "{lcov}");
    assert!(lcov.contains("FNDA:0,{lambda()}::operator() at line 4"), "{lcov}");
}

fn shards_merge_their_coverage() {
    let Some(folder) = server("-g") else { return };
    let folder = folder.path();
    for n in [1, 2] {
        call(
            folder,
            &format!("fuzz s.toml --from 0 --seeds 2 --shard {n}/2 --coverage {n}.info --json {n}.json"),
        )
        .code(0)
        .stdout("4 of 6 functions ran");
    }
    call(folder, "merge 1.json 2.json --coverage 1.info").code(0).stdout("never tested: function compact\n");
    assert_eq!(functions_run(&folder.join("1.info")), "count in_child left main right");
    call(folder, "merge 1.json 2.json --coverage server.c").code(64).stderr("not replaced");
    call(folder, "fuzz s.toml --seeds 1 --json plain.json").code(0);
    call(folder, "merge plain.json --coverage 1.info").code(64).stderr("recorded none");
}

fn a_killed_campaign_keeps_its_coverage() {
    let Some(folder) = server("-g") else { return };
    let folder = folder.path();
    let mut running = command(folder, "fuzz s.toml --from 0 --time 5m --jobs 1 --coverage c.info")
        .stdout(Stdio::null())
        .spawn()
        .unwrap();
    let advanced = || {
        let mut paths = fs::read_dir(folder.join("findings")).ok()?.flatten().map(|it| it.path());
        let path = paths.find(|it| it.extension().is_some_and(|it| it == "state"))?;
        let state: Value = serde_json::from_slice(&fs::read(&path).ok()?).ok()?;
        (state["below"].as_u64()? >= 2).then_some((path, state))
    };
    while advanced().is_none() {
        assert!(running.try_wait().unwrap().is_none());
        std::thread::park_timeout(Duration::from_millis(50));
    }
    running.kill().and_then(|()| running.wait()).unwrap();
    let (path, mut state) = advanced().unwrap();
    call(folder, &format!("merge {}", path.display())).stdout("5 of 6 functions ran");
    // With its time used up, the campaign makes no further run.
    state["plan"]["time_ms"] = 1.into();
    fs::write(path, state.to_string()).unwrap();
    call(folder, "fuzz --resume --coverage c.info").code(0).stdout("5 of 6 functions ran");
}

fn programs_without_coverage_are_named() {
    let Some(folder) = server("-s") else { return };
    call(folder.path(), "fuzz s.toml --seeds 1 --coverage c.info")
        .code(0)
        .stdout("sh (an interpreter)")
        .stdout("server, sleep (stripped");
}

fn a_program_called_node_and_its_lambda_are_covered() {
    let Some(folder) = story("[[node]]\nname = 'db'\nrun = ['./node']", "").filter(|_| probes::ARE_SUPPORTED)
    else {
        return;
    };
    let source =
        "int main(int count, char **) {\n  auto never = [&] { count++; }; if (count > 9) never();\n}";
    fs::write(folder.path().join("node.cc"), source).unwrap();
    finish(Command::new("c++").args(["-g", "-o", "node", "node.cc"]).current_dir(&folder)).code(0);
    call(folder.path(), "fuzz s.toml --seeds 1 --coverage c.info");
    let lines = fs::read_to_string(folder.path().join("c.info")).unwrap();
    assert!(lines.contains("DA:2,1") && lines.contains("FNDA:0,{lambda()}"), "{lines}");
}

fn values_are_dealt_counted_and_pinned() {
    let Some(folder) = story(MODES, FAILS_IF_EAGER) else { return };
    let folder = folder.path();
    call(folder, "fuzz s.toml --from 0 --seeds 12 -v")
        .code(1)
        .stdout("failed runs by mode: eager (4 of 4), lazy (0 of 4), normal (0 of 4)");
    call(folder, "fuzz s.toml --seeds 6 --setting mode=lazy")
        .code(0)
        .stdout("never tested: setting mode = eager; setting mode = normal\n");
    call(folder, "fuzz s.toml --from 0 --seeds 3 --setting mode=eager")
        .stdout("3 failed")
        .stdout(" --setting mode=eager");
    (0..3).for_each(|seed| _ = call(folder, &format!("replay s.toml:{seed} --setting mode=eager")).code(1));
    call(folder, "rehearse s.toml --setting mode=lazy").code(0).stdout("fuzz s.toml --setting mode=lazy");
    call(folder, "run s.toml --setting mode=egaer").code(70).stdout("only lazy, normal, eager");
    call(folder, "run s.toml --setting node=eager --setting mode=lazy").stdout("no setting `node`");
}

fn a_finding_replays_by_value() {
    let Some(folder) = story(MODES, FAILS_IF_EAGER) else { return };
    let folder = folder.path();
    fs::write(folder.join("7.json"), include_str!("samples/format-7-settings.json")).unwrap();
    fs::write(folder.join("8.json"), include_str!("samples/format-8.json")).unwrap();
    fs::write(folder.join("9.json"), include_str!("samples/format-9.json")).unwrap();
    call(folder, "shrink 8.json --jobs 1 --output small.json");
    for list in ["'lazy', 'normal', 'eager'", "'eager', 'lazy'", "'lazy', 'idle', 'normal', 'eager', 'last'"]
    {
        fs::write(folder.join("s.toml"), MODES.replace("'lazy', 'normal', 'eager'", list)).unwrap();
        for file in ["7.json", "8.json", "9.json", "small.json"] {
            call(folder, &format!("replay {file} --inputs current --tries 0")).code(1).stdout("mode = eager");
        }
    }
    fs::write(folder.join("s.toml"), MODES.replace(", 'eager'", "")).unwrap();
    call(folder, "replay 8.json --inputs current --tries 0").stdout("no longer lists");
}

fn faults_actions_and_assertions_are_listed() {
    let toml = "[[node]]\nname = 'db'\nrun = 'sh c.sh'\nready = 'serving'\ncommands = { save = 'true', drain = 'false' }\n\
                [faults]\nkinds = ['pauses', 'sync-errors', 'partitions', 'commands']";
    let assertion = json!({"antithesis_assert": {"assert_type": "sometimes", "message": "it compacts", "condition": false}});
    let Some(folder) = story(toml, &format!("echo '{assertion}'; echo serving; exec sleep 9999")) else {
        return;
    };
    let result = campaign(folder.path(), "--seeds 12");
    let items = Vec::from_iter(
        result["never_tested"]
            .as_array()
            .unwrap()
            .iter()
            .filter(|it| it["kind"] != "condition")
            .map(|it| [&it["kind"], &it["name"]]),
    );
    assert_eq!(
        items,
        [
            ["fault", "partitions"],
            ["fault", "sync-errors"],
            ["action", "drain"],
            ["assertion", "it compacts"]
        ]
    );
}

fn forks_and_linked_processes_add_to_the_profile_of_llvm() {
    const PROGRAM: &str = "use {std::time::Duration, stormglass_sim::*};
        fn handle() {}
        fn main() {
            handle();
            for seed in 0..2 {
                let world = async |world: World| {
                    world.process(\"server\", || (0..6172).for_each(|_| handle()));
                    time::sleep(Duration::from_secs(1)).await;
                };
                guard::in_fork(Duration::from_secs(60), || { Sim::new(Seed(seed)).run(world).unwrap(); Vec::new() }).unwrap();
            }
        }";
    let Some(folder) = story("", "") else { return };
    fs::write(folder.path().join("main.rs"), PROGRAM).unwrap();
    let mut rustc = crate::preemption::rustc_with("stormglass_sim", "stormglass_sim");
    finish(rustc.args(["-Cinstrument-coverage", "main.rs"]).current_dir(&folder)).code(0);
    let profiles = folder.path().join("profiles");
    let ran = finish(
        Command::new(folder.path().join("main")).env("LLVM_PROFILE_FILE", profiles.join("%m.profraw")),
    );
    assert_eq!(ran.code(0).err, "");
    let profile = fs::read(fs::read_dir(profiles).unwrap().next().unwrap().unwrap().path()).unwrap();
    assert!(profile.as_chunks().0.contains(&12345_u64.to_ne_bytes()), "each call counts once");
}

fn coverage_adds_one_line_to_a_pass() {
    let Some(folder) = server("-g").filter(|_| probes::ARE_SUPPORTED) else { return };
    let folder = folder.path();
    fs::write(folder.join("c.sh"), "sleep 2; false").unwrap();
    call(folder, "shrink s.toml:1 --budget 30 -j1 -o corpus/f.json").code(1);
    fs::write(folder.join("c.sh"), "sleep 2").unwrap();
    let ran = call(folder, "fuzz s.toml --from 0 --seeds 2 -j1 --corpus corpus --coverage c.info").code(0);
    let lines =
        ran.out.lines().chain(ran.err.lines()).filter(|line| !line.starts_with("warning: not covered"));
    assert_eq!(lines.count(), 6, "{}{}", ran.out, ran.err);
    ran.stdout("s.toml: ok. 2 runs")
        .stdout("\n  checked: ")
        .stdout("functions ran")
        .stdout("never tested: ")
        .stdout("1 finding run, 0 still failing");
}
