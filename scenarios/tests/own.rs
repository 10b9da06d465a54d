//! The examples of the guide "Test your own": nodes for Maelstrom's workloads, and a Raft under the labs' stories. With the
//! variable `ROLE` this program is one of them.

#[path = "../examples/maelstrom_node.rs"]
mod node;
#[cfg(feature = "labs")]
#[path = "../examples/own_raft/main.rs"]
mod own_raft;

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, ExitCode};
use std::{env, fs};

const ROLE: &str = "STORMGLASS_TEST_ROLE";

/// Each workload, with flags under which the mistake of its node shows, and what the failure then says.
const WORKLOADS: [[&str; 3]; 10] = [
    ["echo", "", "wrong-echo"],
    ["unique-ids", "--availability total --nemesis partition", "duplicated"],
    ["broadcast", "--nemesis partition,loss --topology tree4", "lost"],
    ["g-set", "--nemesis partition,loss", "lost"],
    ["g-counter", "--nemesis duplicate,pause", "final read"],
    ["pn-counter", "--nemesis partition,clock", "final read"],
    ["lin-kv", "--nemesis crash --nemesis-interval 1", "not-linearizable"],
    ["txn-list-append", "--latency 20", "the history is not strict serializable"],
    ["txn-rw-register", "--latency 20 --consistency-models serializable", "the history is not serializable"],
    ["kafka", "--latency 20", "inconsistent-offsets"],
];

fn main() -> ExitCode {
    match env::var(ROLE).as_deref() {
        Ok("node") => node::main(),
        #[cfg(feature = "labs")]
        Ok("raft") => return own_raft::main(),
        _ if env::args().any(|word| word == "--list") => {}
        _ => {
            let folder = tempfile::tempdir().unwrap();
            #[cfg(feature = "labs")]
            the_raft_passes_and_its_mistakes_are_found(folder.path());
            wrong_flags_are_refused_by_name(folder.path());
            if let Err(why) = stormglass::sim::process::check_tracing() {
                println!("SKIPPED: the nodes for Maelstrom: {why}");
                return ExitCode::SUCCESS;
            }
            right_nodes_pass_and_mistakes_are_found(folder.path());
            a_seed_repeats(folder.path());
            a_breach_of_the_protocol_is_explained(folder.path());
            a_wrapper_finds_its_files(folder.path());
            what_maelstrom_lets_pass_is_shown(folder.path());
        }
    }
    ExitCode::SUCCESS
}

#[track_caller]
fn expect(command: &mut Command, code: i32, text: &str) {
    let output = command.output().unwrap();
    let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
    assert!(
        output.status.code() == Some(code) && printed.contains(text),
        "{command:?}: {}\n{printed}",
        output.status
    );
}

fn maelstrom(folder: &Path, line: &str) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_stormglass"));
    command.arg("maelstrom").args(line.split_whitespace()).current_dir(folder);
    command
}

fn test_of_node(folder: &Path, workload: &str, flags: &str) -> Command {
    let common = "--node-count 3 --time-limit 3 --rate 40 --seed 1";
    let mut command =
        maelstrom(folder, &format!("test -w {workload} {common} {flags} --env {ROLE}=node --bin"));
    command.arg(env::current_exe().unwrap()).arg(workload);
    command
}

#[cfg(feature = "labs")]
fn the_raft_passes_and_its_mistakes_are_found(folder: &Path) {
    for (line, text) in [("fuzz --from 1 --seeds 1", "28 passed"), ("bugs --seeds 50", "3 of 3 caught")] {
        let mut command = Command::new(env::current_exe().unwrap());
        expect(command.args(line.split(' ')).env(ROLE, "raft").current_dir(folder), 0, text);
    }
}

fn wrong_flags_are_refused_by_name(folder: &Path) {
    for flags in [
        "--ssh-private-key x",
        "--nemesis flood",
        "--rate fast",
        "--concurrency 0n",
        "--nodes c1",
        "–nemesis partition",
    ] {
        expect(
            &mut maelstrom(folder, &format!("test --bin /bin/sh {flags}")),
            254,
            flags.split(' ').next().unwrap(),
        );
    }
    expect(&mut maelstrom(folder, "test --bin missing"), 254, "--bin missing");
}

fn right_nodes_pass_and_mistakes_are_found(folder: &Path) {
    for [workload, flags, anomaly] in WORKLOADS {
        expect(&mut test_of_node(folder, workload, flags), 0, "per operation");
        expect(test_of_node(folder, workload, flags).arg("mistake").args(["--seeds", "2"]), 1, anomaly);
    }
    let log = fs::read_to_string(folder.join("store/echo/1/node-logs/n2.log")).unwrap();
    assert_eq!(log, "\"n2\" has started\n");
    for [workload, ..] in WORKLOADS {
        let mut check = Command::new(env!("CARGO_BIN_EXE_stormglass"));
        check.args(["check", &format!("store/{workload}/1/history.edn"), "--workload", workload]);
        expect(check.current_dir(folder), 0, "");
    }
}

fn a_seed_repeats(folder: &Path) {
    let messages = || {
        expect(&mut test_of_node(folder, "g-set", "--nemesis partition,duplicate"), 0, "stable latency");
        fs::read(folder.join("store/latest/messages.log")).unwrap()
    };
    assert!(messages() == messages());
    expect(&mut maelstrom(folder, "with store/echo/2 shrink maelstrom/echo:1"), 1, "shrunk:");
}

fn a_breach_of_the_protocol_is_explained(folder: &Path) {
    let reply =
        |body: &str| format!(r#"read a; echo '{{"src":"n1","dest":"c0","body":{{{body}}}}}'; read b"#);
    let cases = [
        ("echo starting; read a; read b".to_owned(), 1, "n1 printed: starting"),
        ("read a; read b".to_owned(), 255, "flush standard output"),
        ("echo no config >&2; exit 3".to_owned(), 255, "no config"),
        (reply(r#""type":"init_ok""#), 255, "expected \"in_reply_to\""),
        (reply(r#""type":"init","in_reply_to":1"#), 1, "expected the type \"init_ok\""),
        // Further fields in `init_ok` are no breach, so the node gets its next request.
        (reply(r#""type":"init_ok","in_reply_to":1,"node_id":"n1""#) + "; exit 7", 255, "exit code 7"),
    ];
    expect(&mut test_of_node(folder, "echo", "--message-limit 5"), 2, "raise --message-limit");
    expect(&mut test_of_node(folder, "echo", "--rate 0"), 0, "ok after");
    for (script, code, text) in cases {
        expect(
            maelstrom(folder, "test -w echo --nodes n1 --seed 1 --bin /bin/sh -- -c").arg(script),
            code,
            text,
        );
    }
}

fn a_wrapper_finds_its_files(folder: &Path) {
    fs::write(folder.join("workload.txt"), "echo").unwrap();
    let program = env::current_exe().unwrap();
    let (name, path) = (program.file_name().unwrap().display(), program.parent().unwrap().display());
    let mut command = maelstrom(folder, &format!("test -w echo --nodes n1 --time-limit 2 --env {ROLE}=node"));
    command.args(["--bin", "/bin/sh", "--", "-c", &format!("exec {name} $(cat workload.txt)")]);
    expect(command.env("PATH", format!("{path}:/usr/bin:/bin")), 0, "ok after");
}

/// A node in a script without `#!`. It stores nothing, and reads as its first argument says.
const FORGETFUL: &str = r#"[ "$PYTHONDONTWRITEBYTECODE" ] || exit 1
field() { rest=${line#*\"$1\":}; value=${rest%%[,\}]*}; }
while read -r line; do
    field src; client=$value; field msg_id; id=$value; field type; count=$((count + 1))
    body="\"type\":${value%?}_ok\""
    case $value-$1 in
        '"read"-missing' | '"cas"-missing') body='"type":"error","code":20' ;;
        '"read"-early') [ $count -lt 9 ] || continue; body="$body,\"value\":0" ;;
        '"send"-') body="$body,\"offset\":$count" ;;
        '"txn"-') steps=${line#*\"txn\":}; body="$body,\"txn\":${steps%%]]*}]]" ;;
        '"poll"-') body="$body,\"msgs\":{}" ;;
        '"list_'*) body="$body,\"offsets\":{}" ;;
    esac
    echo "{\"src\":\"n1\",\"dest\":$client,\"body\":{$body,\"in_reply_to\":$id}}"
done
"#;

fn what_maelstrom_lets_pass_is_shown(folder: &Path) {
    fs::write(folder.join("forgetful"), FORGETFUL).unwrap();
    fs::set_permissions(folder.join("forgetful"), fs::Permissions::from_mode(0o755)).unwrap();
    for (flags, code, text) in [
        ("lin-kv missing", 1, "not-linearizable"),
        ("g-counter early", 2, "the phase of final reads did not run to its end"),
        ("g-counter early --strict", 1, "no final read succeeded"),
        (
            "txn-list-append --max-txn-length 1 --consistency-models read-committed",
            1,
            "lost: c1's final read",
        ),
        ("kafka", 2, "× unseen"),
        ("kafka --strict", 1, "no poll returned it"),
    ] {
        let line = format!("test --bin forgetful --nodes n1 --seed 1 --time-limit 1 --rate 30 -w {flags}");
        expect(&mut maelstrom(folder, &line), code, text);
    }
}
