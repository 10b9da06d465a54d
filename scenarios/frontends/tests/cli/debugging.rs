//! `stormglass debug` for executables, with a real gdb.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};
use stormglass_sim::process::{Program, debugger};
use tempfile::TempDir;

use crate::Test;
use crate::executables::story;
use crate::image_files::{ARCHITECTURE, Project, archive};
use crate::shell::{AS_COMMAND, Finished, call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("debugging::gdb_follows_a_restart_to_the_planted_line", gdb_follows_a_restart_to_the_planted_line),
    ("debugging::a_watchpoint_leads_back_to_the_write", a_watchpoint_leads_back_to_the_write),
    ("debugging::every_hit_is_seen_once_in_both_directions", every_hit_is_seen_once_in_both_directions),
    ("debugging::libraries_survive_the_way_back", libraries_survive_the_way_back),
    ("debugging::missing_debug_information_is_named", missing_debug_information_is_named),
    ("debugging::a_rust_executable_is_debugged_too", a_rust_executable_is_debugged_too),
    ("debugging::another_debugger_connects_and_cannot_write", another_debugger_connects_and_cannot_write),
    ("debugging::an_image_has_its_own_symbols", an_image_has_its_own_symbols),
    ("debugging::the_command_of_a_report_works", the_command_of_a_report_works),
    ("debugging::cores_show_the_moment", cores_show_the_moment),
    ("debugging::a_wrong_request_names_the_choices", a_wrong_request_names_the_choices),
    ("debugging::the_guide_leads_to_the_line", the_guide_leads_to_the_line),
];

const STORY: &str = "[[node]]\nname = 'db'\ncount = 2\nrun = ['sh', 'c.sh', './server']\nready = 'serving'\nprocessors = 2\n\
    [faults]\nsequence = [{ at = '1s', kind = 'crashes', nodes = ['db2'], for = '1s' }]\nrecovery = '3s'";

const RUST_SERVER: &str = r#"fn main() {
    let has_restarted = std::fs::File::create_new("started").is_err();
    let mut limits = Box::new([10_i32; 2]);
    eprintln!("serving");
    for round in 1_u32.. {
        if has_restarted && round == 5 {
            limits[1] = -7; // planted
        }
        std::thread::sleep(std::time::Duration::from_millis(100));
        if round % 10 == 0 && limits[1] < 0 {
            panic!("the limit is negative");
        }
    }
}"#;

fn can_debug() -> Option<()> {
    Program::new("gdb").find().inspect_err(|why| println!("SKIPPED: {why}")).ok()?;
    // Elsewhere, `a_wrong_request_names_the_choices` checks the refusal.
    debugger::IS_SUPPORTED.then_some(())
}

/// Saves the first failure of `s.toml` as `f.json`.
fn find(folder: &Path) {
    call(folder, "fuzz s.toml --from 1 --fail-fast --jobs 1 --findings .").code(1);
    let files = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    // A second run may have failed too, and a folder lists its files in any order.
    let finding = files.filter(|path| path.extension().is_some_and(|it| it == "json")).min().unwrap();
    fs::rename(finding, folder.join("f.json")).unwrap();
}

/// Returns a folder with a finding of a server that a script starts.
fn failed(compiler: &mut Command, file: &str, source: &str) -> Option<TempDir> {
    can_debug()?;
    let folder = story(STORY, "$1; exit $?")?;
    fs::write(folder.path().join(file), source).unwrap();
    finish(compiler.args(["-g", "-o", "server", file]).current_dir(&folder)).code(0);
    find(folder.path());
    Some(folder)
}

fn c_server() -> Option<TempDir> {
    failed(Command::new("cc").arg("-pthread"), "server.c", include_str!("debugging.c"))
}

/// Returns the arguments with which gdb runs commands that are separated by semicolons.
fn batch(commands: &str) -> impl Iterator<Item = &str> {
    ["-batch", "-nx"].into_iter().chain(commands.split("; ").flat_map(|command| ["-ex", command]))
}

/// Debugs the finding, and checks that this has not changed its run.
fn debug(folder: &TempDir, options: &str, commands: &str) -> Finished {
    let ran = finish(command(folder.path(), &format!("debug f.json {options} --")).args(batch(commands)));
    let digest = &finding(folder.path())["expected"]["digest"];
    ran.code(1).stdout(&format!("{}, as recorded", digest.as_str().unwrap()))
}

fn finding(folder: &Path) -> Value {
    serde_json::from_slice(&fs::read(folder.join("f.json")).unwrap()).unwrap()
}

#[track_caller]
fn assert_in_order(ran: &Finished, parts: &[&str]) {
    let squeezed = |text: &str| Vec::from_iter(text.split_whitespace()).join(" ");
    parts.iter().fold(squeezed(&ran.out), |rest, part| match rest.split_once(&squeezed(part)) {
        Some((_, rest)) => rest.to_owned(),
        None => panic!("`{part}` is missing in\n{}\n{}", ran.out, ran.err),
    });
}

fn gdb_follows_a_restart_to_the_planted_line() {
    let Some(folder) = c_server() else { return };
    let commands = "break server.c:18; continue; continue; info threads; next; print limit; tbreak half; continue; \
        finish; continue; continue";
    let ran = debug(&folder, "--node db2 --at 0.5s", commands)
        .stderr("db2 at 0.5")
        .stderr("a crash of the node kills process");
    assert_in_order(
        &ran,
        &[
            "SIGKILL",
            "adjust (round=5)",
            "// planted",
            "= -7",
            "= 2.5",
            "received signal SIGABRT",
            "terminated with",
        ],
    );
    assert_eq!(ran.out.matches("(server)").count(), 3, "{}", ran.out);
}

fn a_watchpoint_leads_back_to_the_write() {
    let Some(folder) = c_server() else { return };
    // The symbols now come from the recording.
    fs::remove_file(folder.path().join("server")).unwrap();
    let commands = "continue; watch limit; reverse-continue; print part; reverse-continue; continue; continue; \
        delete; reverse-continue";
    let ran = debug(&folder, "--node db2 --at 2.9s --inputs recorded", commands);
    let back =
        ["SIGABRT", "Old value = -7 New value = 11", "// planted", "$1 = 1", "Old value = 11 New value = 10"];
    let forth = ["Old value = 10 New value = 11", "Old value = 11 New value = -7", "history"];
    assert_in_order(&ran, &[&back[..], &forth].concat());
}

fn every_hit_is_seen_once_in_both_directions() {
    let Some(folder) = c_server() else { return };
    let commands = r#"dprintf server.c:16,"hit %d.%d\n",round,part; break half if number == 2; continue; reverse-continue"#;
    let ran = debug(&folder, "--node db1", commands);
    let forth = (0..9).map(|hit| format!("hit {}.{}", hit / 3, hit % 3));
    let seen = Vec::from_iter(ran.out.lines().filter(|line| line.starts_with("hit ")));
    assert_eq!(seen, Vec::from_iter(forth.clone().chain(forth.rev())), "{}{}", ran.out, ran.err);
}

fn libraries_survive_the_way_back() {
    let Some(folder) = c_server() else { return };
    // Nothing has slept since the restart, so the last call is one of the first process.
    let commands = "hbreak main; continue; continue; delete; break usleep; reverse-continue; backtrace";
    let ran = debug(&folder, "--node db2 --at 0.5s", commands);
    assert_in_order(&ran, &["SIGKILL", "Breakpoint 1, main", "Breakpoint 2, ", "in work"]);
}

fn missing_debug_information_is_named() {
    let Some(folder) = c_server() else { return };
    let notes =
        || finish(command(folder.path(), "debug s.toml:1 --node db1 --").args(batch("backtrace"))).err;
    assert!(!notes().contains("no debug information"));
    finish(Command::new("cc").args(["-pthread", "-o", "server", "server.c"]).current_dir(&folder)).code(0);
    assert!(notes().contains("server has no debug information"));
}

fn a_rust_executable_is_debugged_too() {
    let Some(folder) = failed(&mut Command::new("rustc"), "server.rs", RUST_SERVER) else { return };
    let commands = "tbreak server.rs:7; tbreak server.rs:11; continue; print round; continue; watch -l (*limits)[1]; reverse-continue";
    let ran = debug(&folder, "--node db2 --at 1.5s", commands);
    assert_in_order(&ran, &["// planted", "$1 = 5", "panic!", "Old value = -7 New value = 10", "// planted"]);
}

fn another_debugger_connects_and_cannot_write() {
    let Some(folder) = c_server() else { return };
    let mut server = command(folder.path(), "debug f.json --node db1 --at 1s --listen 0");
    let mut server = server.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut notes = BufReader::new(server.stderr.take().unwrap()).lines().map(Result::unwrap);
    let port = notes.find_map(|line| Some(line.split_once("debugger on 127.0.0.1:")?.1.to_owned())).unwrap();
    let commands = format!(
        "target remote 127.0.0.1:{port}; set var limit = 99; set var $rax = 99; print limit > 12; kill"
    );
    let gdb = finish(Command::new("gdb").args(batch(&commands)));
    gdb.code(0).stderr("Cannot access memory").stderr("Could not write register").stdout("$1 = 0");
    assert!(String::from_utf8_lossy(&server.wait_with_output().unwrap().stdout).contains("as recorded"));
    // Ctrl-C at gdb's prompt also reaches its parent.
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"export DEBUG_PID=$$; exec "$0" debug f.json --node db1 -- "$@""#]);
    shell.arg(std::env::current_exe().unwrap()).args(batch("shell kill -INT $DEBUG_PID; print limit"));
    finish(shell.env(AS_COMMAND, "1").current_dir(&folder)).code(1).stdout("$1 = 10").stdout("as recorded");
}

fn an_image_has_its_own_symbols() {
    let toml = "[[client]]\nname = 'c'\nimage = 'oci:box:v1'";
    let Some(project) = can_debug().and_then(|()| Project::new(toml, "")) else { return };
    project.write("own.c", "int own(int number) { return number - 42; }");
    project.write("main.c", "int own(int); int main(void) { return own(42); }");
    let build = "cc -g -shared -fPIC -Wl,-soname,libown.so -o libown.so own.c && cc -o main main.c libown.so && \
        cp $(cc -print-file-name=libc.so.6) /lib64/ld-linux-x86-64.so.2 .";
    finish(Command::new("sh").args(["-c", build]).current_dir(project.path())).code(0);
    let names = ["lib64/main", "lib64/libown.so", "lib64/libc.so.6", "lib64/ld-linux-x86-64.so.2"];
    let contents =
        names.map(|name| fs::read(project.path().join(name.trim_start_matches("lib64/"))).unwrap());
    let layer = archive(&Vec::from_iter(names.into_iter().zip(contents.iter().map(Vec::as_slice))));
    project.build(
        ARCHITECTURE,
        &json!({ "Cmd": ["/lib64/main"], "Env": ["LD_LIBRARY_PATH=/lib64"] }),
        &[layer],
    );
    let mut debug = command(project.path(), "debug s.toml:1 --at 0s --");
    debug.env("STORMGLASS_CACHE", project.path().join("cache")).args(batch("break own; continue; backtrace"));
    assert_in_order(&finish(&mut debug), &["own (number=42)", "in main"]);
}

/// The busiest program, which is the inner shell, ends long before the failure.
fn the_command_of_a_report_works() {
    let toml = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']";
    let script = "bash -c 'for n in 1 2 3 4 5 6 7 8 9; do sleep 0.1; done'; sleep 1; exit 3";
    let Some(folder) = can_debug().and_then(|()| story(toml, script)) else { return };
    let report = call(folder.path(), "replay s.toml:1").code(1).out;
    let (_, options) = report.lines().find_map(|line| line.split_once(" debug ")).unwrap();
    let ran = finish(command(folder.path(), &format!("debug {options} --")).args(batch("continue")));
    ran.code(1).stderr("bash has already ended").stdout("exit code 3");
}

fn cores_show_the_moment() {
    let Some(folder) = c_server() else { return };
    let mut debug = command(folder.path(), "debug f.json --node db1 --at 0.75s --cores c --");
    let ran = finish(debug.args(["-ex", "print rounds[0] > 3 && rounds[0] < 8"])).code(0).stdout("$1 = 1");
    assert!(ran.out.contains("/db1-") && !ran.out.contains("/db2-"), "{}", ran.out);
    call(folder.path(), "debug f.json --at 1h --cores c").code(64).stderr("the run ends earlier");
}

fn a_wrong_request_names_the_choices() {
    let Some(folder) = story(&STORY.replace(", './server'", ""), "echo serving; sleep 99") else { return };
    let refusal = |options| call(folder.path(), &format!("debug s.toml:1 {options}")).code(64);
    if !debugger::IS_SUPPORTED {
        refusal("--node db1").stderr("needs Linux on x86-64; `--cores");
        return;
    }
    refusal("--at 1s").stderr("--node: choose one of db1, db2");
    refusal("--node db3").stderr("--node: choose one of db1, db2");
    refusal("--node db1 --at 1h").stderr("the run ends earlier");
    refusal("--node db1 --process nginx").stderr("the node runs sh, sleep");
}

/// Types the guide's commands into gdb. Only the time depends on the seed.
fn the_guide_leads_to_the_line() {
    let toml = include_str!("../../../../docs/examples/ledger/story.toml");
    let Some(folder) = can_debug().and_then(|()| story(toml, "")) else { return };
    fs::write(folder.path().join("ledger.c"), include_str!("../../../../docs/examples/ledger/ledger.c"))
        .unwrap();
    finish(Command::new("cc").args(["-g", "-o", "ledger", "ledger.c"]).current_dir(&folder)).code(0);
    find(folder.path());
    let guide = include_str!("../../../../docs/guides/debugging.md");
    let session =
        guide.lines().skip_while(|line| !line.starts_with("(gdb)")).take_while(|line| *line != "```");
    let commands = Vec::from_iter(session.clone().filter_map(|line| line.strip_prefix("(gdb) ")));
    let shown = session.filter(|line| !line.starts_with("(gdb)") && !line.starts_with("stormglass:"));
    let at_ms = finding(folder.path())["expected"]["at_ns"].as_u64().unwrap() / 1_000_000;
    let ran = debug(&folder, &format!("--node bank --at {}ms", at_ms - 1), &commands.join("; "));
    assert_in_order(&ran.stdout("// the debit"), &Vec::from_iter(shown.flat_map(|line| line.split('…'))));
}
