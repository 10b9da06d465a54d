//! Tests the `stormglass` command in four builds: with no built-in systems,
//! only `kv`, the core systems, and all systems. `cargo xtask ci` runs all four.

use std::process::Command;

/// Runs the command in the folder of the guides' examples. Returns its exit code, and both of its outputs.
fn stormglass(line: &str) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
    command.args(line.split(' ')).current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/examples"));
    let output = command.output().unwrap();
    (output.status.code(), String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned())
}

#[track_caller]
fn expect(line: &str, code: i32, text: &str) {
    let (ended, printed) = stormglass(line);
    assert!(ended == Some(code) && printed.contains(text), "{line}: {ended:?}\n{printed}");
}

#[test]
fn every_build_checks_histories_and_merges_results() {
    expect("check stale_read.jsonl --model kv", 1, "NOT LINEARIZABLE");
    expect("merge ../../scenarios/tests/released/campaign.json", 0, "600 passed");
}

#[test]
fn the_help_describes_the_command_itself() {
    expect("--version", 0, concat!("stormglass ", env!("CARGO_PKG_VERSION")));
    expect("help maelstrom", 0, "Exit codes of `test`");
    expect("help maelstrom test", 0, "--node-count");
    for line in ["help exec", "help maelstrom test"] {
        assert!(!stormglass(line).1.contains("2m for a story file"), "{line} shows two default timeouts");
    }
}

#[test]
fn options_are_spelled_alike_in_all_commands() {
    expect("merge ../../scenarios/tests/released/campaign.json --json", 0, "\"stories\"");
    for option in ["--findings f", "--out f", "--cpu-limit 1s", "--timeout 1s"] {
        expect(&format!("exec {option} --help"), 0, "--findings <DIR>");
    }
    let check = |model| stormglass(&format!("check fine.jsonl --model {model}"));
    assert_eq!(check("list"), check("append-list"));
}

#[cfg(not(feature = "stormglass-kit"))]
#[test]
fn a_command_that_needs_the_systems_says_how_to_install_them() {
    for line in ["list", "fuzz", "systems", "serve", "demo", "run kv/lost_reply", "cluster kv"] {
        expect(line, 64, "cargo install --path scenarios\n");
    }
    expect("run mine/story", 64, "`stormglass::cli`");
}

#[cfg(not(any(feature = "stormglass-stories-raft", feature = "stormglass-stories-mapreduce")))]
#[test]
fn a_command_that_needs_one_system_names_its_feature() {
    let finding = "../../scenarios/tests/released/findings/small-raft.json";
    for line in [
        "fuzz raft",
        "serve raft --id 1",
        "client raft read",
        &format!("replay {finding}"),
        &format!("explain {finding}"),
    ] {
        expect(line, 64, "--no-default-features --features raft ");
    }
    expect("mapreduce wc file", 64, "--features mapreduce ");
}

/// Runs `stormglass` in `folder`, and returns its exit code and stdout. `STORMGLASS_SHARD` normally restricts a campaign
/// to a fraction of its seeds. It is set here to check that the demo still runs all of them.
#[cfg(feature = "kv")]
fn run_as_shard(folder: &std::path::Path, line: &str) -> (Option<i32>, String) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
    command.args(line.split(' ')).env_remove("CARGO").env("STORMGLASS_SHARD", "12/16");
    let output = command.current_dir(folder).output().unwrap();
    (output.status.code(), String::from_utf8(output.stdout).unwrap())
}

#[cfg(feature = "kv")]
#[test]
fn the_demo_finds_and_shrinks_its_bug() {
    let folder = tempfile::tempdir().unwrap();
    let (code, printed) = run_as_shard(folder.path(), "demo --seeds 2 --findings out");
    assert!(code == Some(0) && !folder.path().join("findings").exists(), "{printed}");
    assert_eq!(printed.contains(" mapreduce/"), cfg!(feature = "mapreduce"));
    assert_eq!(printed.contains(" shardkv/"), cfg!(feature = "shardkv"));
    let fits =
        |line: &str| line.chars().count() <= 100 || line.contains("stormglass ") || line.contains("out/");
    assert!(printed.lines().all(fits), "{printed}");
    // A walk finds the bug, and its faults wait for writes until the shrinker detaches them.
    let operations = printed.split_once(", operations ").and_then(|(_, rest)| rest.split([',', '\n']).next());
    let are_few = operations.is_some_and(|it| it.ends_with(" → 2") || it.ends_with(" → 3"));
    assert!(are_few || !cfg!(feature = "raft"), "{printed}");
    assert!(printed.contains("extra clients 2 → ") || !cfg!(feature = "raft"), "{printed}");
}

#[cfg(feature = "kv")]
#[test]
fn the_demo_shows_commands_that_print_what_it_shows() {
    let folder = tempfile::tempdir().unwrap();
    let run = |line: &str| run_as_shard(folder.path(), line);
    let (code, printed) = run("demo --seeds 2 --findings out");
    assert_eq!(code, Some(0), "{printed}");
    let report = std::fs::read_to_string(folder.path().join("out/demo.html")).unwrap();

    // Only the real time of a campaign differs.
    let timeless = |text: &str| {
        let stable = |line: &str| match line.starts_with("result:") {
            true => line.split("; took ").next().unwrap().to_owned(),
            false => line.to_owned(),
        };
        Vec::from_iter(text.lines().map(stable))
    };
    let steps =
        Vec::from_iter(printed.split("\n$ stormglass ").skip(1).map(|step| step.split_once('\n').unwrap()));
    assert_eq!(steps.len(), 5);
    assert_eq!(printed.matches("NOT LINEARIZABLE").count(), 1, "{printed}");
    for (line, shown) in steps {
        let (shown, _heading) = shown.trim_end().rsplit_once("\n\n").unwrap();
        let (code, said) = run(line);
        if shown.contains('\n') {
            assert_eq!(timeless(&said), timeless(shown), "{line}");
        } else {
            // One sentence stands for the output of a command that would repeat the failure.
            assert!(code == Some(1) && said.contains("NOT LINEARIZABLE"), "{line}: {said}");
        }
    }

    let after = |text: &str, start: &str, end: char| {
        text.split_once(start).unwrap().1.split(end).next().unwrap().to_owned()
    };
    let hints = printed
        .lines()
        .filter(|line| !line.starts_with('$'))
        .filter_map(|line| line.split_once(" stormglass "));
    let mut hints = std::collections::BTreeSet::from_iter(hints.map(|(_, line)| line.to_owned()));
    hints.insert(after(&report, r#""replay":"stormglass "#, '"'));
    let title = after(&report, "<title>", '<');
    hints
        .insert(format!("run {}", title.replace(", shrunk from seed", " --seed").replace(", bug", " --bug")));
    assert!(hints.len() >= 3, "{hints:?}");
    for line in hints {
        let (code, said) = run(&line);
        if !line.starts_with("debug ") {
            assert!(code == Some(1) && said.contains("NOT LINEARIZABLE"), "{line}: {said}");
        } else if Command::new("gdb").arg("--version").output().is_ok() {
            // Without input, gdb quits at its first stop.
            assert!(code == Some(0) && said.contains("stormglass_moment"), "{line}: {said}");
        } else {
            assert_eq!(code, Some(64), "{line}: {said}");
        }
    }
}

#[cfg(all(feature = "mapreduce", feature = "shardkv"))]
#[test]
fn the_name_of_a_system_runs_its_main_story_and_logs_show_what_it_does() {
    for (system, texts) in [
        ("raft", ["using raft/swarm", "] leader of term", "] has committed up to entry", "] append "]),
        ("mapreduce", ["using mapreduce/swarm", "] assigns map", "] runs reduce", "] accepts the result of"]),
    ] {
        let (code, printed) = stormglass(&format!("run {system} --seed 1 --logs"));
        assert!(code == Some(0) && texts.iter().all(|text| printed.contains(text)), "{printed}");
    }
}

#[cfg(feature = "shardkv")]
#[test]
fn a_client_has_the_name_of_its_node() {
    let (_, printed) = stormglass("run shardkv/late_delete:1:frozen-answers-gets --history -");
    let reader = printed
        .lines()
        .find(|line| line.contains("] read k0"))
        .unwrap()
        .split([' ', ']'])
        .rfind(|word| word.starts_with('c'))
        .unwrap();
    let witness = printed.lines().skip_while(|line| !line.contains("NOT LINEARIZABLE")).nth(1).unwrap();
    assert!(witness.trim_start().starts_with(reader), "{printed}");
    let exported =
        printed.lines().find(|line| line.contains(r#""return":87"#) && line.contains(r#""output":null"#));
    assert!(exported.unwrap().contains(&format!(r#""client":{},"#, &reader[1..])), "{printed}");
}

#[cfg(all(feature = "mapreduce", feature = "shardkv"))]
#[test]
fn the_tutorial_of_the_built_in_systems_works() {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/start/built-in-systems.md");
    let (page, folder) = (std::fs::read_to_string(page).unwrap(), tempfile::tempdir().unwrap());
    let run = |line: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
        command.args(line.split(' ')).current_dir(&folder).output().unwrap()
    };
    let outputs = Vec::from_iter(page.lines().filter_map(|line| line.strip_prefix("$ stormglass ")).map(run));
    assert_eq!(Vec::from_iter(outputs.iter().flat_map(|it| it.status.code())), [0, 1, 1, 1, 1]);
    let shown =
        [": ok. 20 runs", "NOT LINEARIZABLE", "[873 ms c1] read k0", "operations 120 → 3", "(120 operations"];
    for (output, text) in outputs.iter().zip(shown) {
        assert!(
            page.contains(text) && String::from_utf8_lossy(&output.stdout).contains(text),
            "{text}: {output:?}"
        );
    }
}

#[cfg(feature = "raft")]
#[test]
fn the_readme_shows_what_its_commands_print() {
    let readme = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../README.md")).unwrap();
    let folder = tempfile::tempdir().unwrap();
    let steps = readme.split("\n$ stormglass ").skip(1).map(|step| step.split("```").next().unwrap());
    let mut codes = Vec::new();
    for step in steps {
        let (line, shown) = step.split_once('\n').unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
        let output = command.args(line.split(' ')).env_remove("CARGO").current_dir(&folder).output().unwrap();
        let printed = String::from_utf8(output.stdout).unwrap();
        for part in shown.split(['\n', '…']) {
            assert!(printed.contains(part), "`{line}` does not print {part:?}:\n{printed}");
        }
        codes.extend(output.status.code());
    }
    assert_eq!(codes, [1; 5]);
}

/// The message takes only three times as long as the others, which would be ordinary in a run that is not shrunk.
#[cfg(feature = "mapreduce")]
#[test]
fn a_short_delay_that_a_failure_needs_is_named() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
    let output =
        command.args(["shrink", "mapreduce/swarm:1048:merges-attempts"]).current_dir(&folder).output();
    let printed = String::from_utf8(output.unwrap().stdout).unwrap();
    assert!(printed.contains("delayed messages 24 → 1"), "choose a seed that needs one delay:\n{printed}");
    assert!(printed.contains("to coordinator: it arrives after"), "{printed}");
}

#[cfg(any(feature = "default", feature = "containers"))]
#[test]
fn the_default_build_reads_compose_files() {
    expect("compose compose/compose.yaml", 0, "example/etcd");
}
