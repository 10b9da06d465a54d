//! Tests `stormglass confirm`. The tests are skipped on a host without user namespaces.

use std::fs;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::os::unix::net::UnixListener;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;
use tempfile::TempDir;

use crate::Test;
use crate::executables::story;
use crate::shell::{AS_COMMAND, Finished, call, finish};

pub(crate) const TESTS: &[Test] = &[
    ("confirming::a_failure_reproduces_until_it_is_fixed", || {
        if_possible(a_failure_reproduces_until_it_is_fixed)
    }),
    ("confirming::faults_reach_the_processes", || if_possible(faults_reach_the_processes)),
    ("confirming::faults_follow_the_leader", || if_possible(faults_follow_the_leader)),
    ("confirming::a_history_keeps_its_order", || if_possible(a_history_keeps_its_order)),
    ("confirming::crashes_and_assertions_are_recognized", || {
        if_possible(crashes_and_assertions_are_recognized)
    }),
    ("confirming::programs_cannot_reach_the_host", || if_possible(programs_cannot_reach_the_host)),
    ("confirming::nothing_outlives_the_command", || if_possible(nothing_outlives_the_command)),
    ("confirming::it_refuses_without_namespaces", || if_possible(it_refuses_without_namespaces)),
];

/// Runs `test` if the host supports `confirm`. Namespace support is detected with `unshare` rather
/// than `confirm` itself, so that a bug in `confirm` cannot disable its own tests.
fn if_possible(test: fn()) {
    let script = "mount -t tmpfs none /sys; cd /sys; mkdir a b c; mount -t overlay -o lowerdir=a:b none c; /usr/bin/python3 -V";
    let probe = Command::new("unshare").args(["-Urnmpf", "--mount-proc", "sh", "-ec", script]).output();
    if probe.is_ok_and(|it| it.status.success()) && stormglass_sim::process::check_tracing().is_ok() {
        test();
    } else {
        println!("SKIPPED: the tests of `confirm` need user namespaces, overlayfs, tracing and Python");
    }
}

const CLIENT: &str = "[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']\n";
const PYTHON: &str = "'/usr/bin/python3', '-uS', 'c.sh'";
const CONFIRM: &str = "confirm f.json --runs 1 --logs";

/// Creates a story, and saves its first failure as `f.json`.
fn finding(toml: &str, script: &str) -> TempDir {
    let folder = story(toml, script).unwrap();
    let fails = |seed| {
        call(folder.path(), &format!("shrink s.toml:{seed} --budget 4 -j1 -o f.json"));
        folder.path().join("f.json").exists()
    };
    assert!((0..40).any(fails), "no seed fails in the simulator");
    folder
}

/// Replaces the story's script with `script`, then runs `confirm` on the saved finding.
fn confirm_with(folder: &TempDir, script: &str) -> Finished {
    fs::write(folder.path().join("c.sh"), script).unwrap();
    call(folder.path(), CONFIRM)
}

fn a_failure_reproduces_until_it_is_fixed() {
    let toml = format!(
        "[[node]]\nname = 'db'\nrun = [{PYTHON}, 'serve']\nready = 'http://db:80/'\n\
         [[client]]\nname = 'c'\nadapter = [{PYTHON}]\nrate = 20\n[check]\nmodel = 'set'\n\
         [faults]\nrecovery = '10ms'\nsequence = [{{ at = '2s', kind = 'crashes', nodes = ['db'], for = '10ms' }}]"
    );
    let script = "
import json, socket, sys
if sys.argv[1:]:
    server, data = socket.create_server(('', 80)), open('data', 'w+')
    while True:
        with server.accept()[0] as peer:
            if 'GET' in (value := peer.recv(999).decode()):
                peer.send(b'HTTP/1.1 200 OK')
            elif value:
                data.write(value), data.seek(0), peer.sendall(data.read().encode() + b'.')
for op in map(json.loads, sys.stdin):
    try:
        with socket.create_connection(('db', 80)) as peer:
            peer.send(b'%d ' % op['value'] if op['op'] == 'add' else b' ')
            *values, end = peer.makefile().read().split()
        print(json.dumps({} if op['op'] == 'add' else {'output': [*map(int, values)]}))
    except (OSError, ValueError):
        print(json.dumps({'error': 'down'}))";
    let folder = finding(&toml, script);
    let result = call(folder.path(), "confirm f.json --runs 2 --json").code(1);
    let result: Value = serde_json::from_str(&result.out).unwrap();
    assert_eq!(result["reproduced"], 2, "{result}");
    assert_eq!(result["runs"][1]["faults"]["crash"], 1);
    let fixed = confirm_with(&folder, &script.replace("w+", "a+")).code(3).stdout("1 × crash): passed");
    fixed.stdout("NOT REPRODUCED: 0 of 1").stdout("does not mean that there is no bug");
    confirm_with(&folder, "1 / 0").code(3).stdout("another failure: db ended with exit code 1");
}

fn faults_reach_the_processes() {
    let kinds = ["pauses", "clocks", "restarts", "power-losses", "wipes"];
    let entry = |(kind, n)| format!("{{ at = '100ms', kind = '{kind}', nodes = ['n{n}'], for = '500ms' }},");
    let toml = format!(
        "[[node]]\nname = 'n'\ncount = 5\nrun = ['sh', 'c.sh']\nready = 'starts'\n\
         [[client]]\nname = 'c'\nphase = 'final'\nrun = ['false']\n\
         [faults]\nrecovery = '1s'\nsequence = [{}]",
        String::from_iter(kinds.into_iter().zip(1..).map(entry))
    );
    let script = "trap 'echo continued' CONT; trap 'echo terminated; exit' TERM
        echo x >>data; echo starts $(cat data).; while :; do sleep 1000 & wait; done";
    let folder = story(&toml, script).unwrap();
    call(folder.path(), "fuzz s.toml --from 0 --seeds 1 -j1").code(1);
    let mut files = fs::read_dir(folder.path().join("findings")).unwrap().map(|it| it.unwrap().file_name());
    let file = files.find(|name| name.to_string_lossy().starts_with("s.toml-0")).unwrap();
    let result = call(folder.path(), &format!("confirm findings/{} --runs 1 --logs", file.display()))
        .code(1)
        .stdout("cannot be injected: wrong clock\n")
        .stdout("cannot be injected: power loss (the node is killed instead")
        .stderr("n1: continued")
        .stderr("n3: terminated")
        .stderr("n4: starts x x.");
    assert_eq!(result.err.matches("n5: starts x.").count(), 2, "{}", result.err);
}

/// The leader exits when it is cut off from both followers. `n1` leads in the simulation, but
/// another node leads under `confirm`, which must redirect the partition to that node.
fn faults_follow_the_leader() {
    let toml = format!(
        "[[node]]\nname = 'n'\ncount = 3\nrun = [{PYTHON}]\nready = 'up'\n\
         [faults]\nkinds = ['partitions']\nafter = '500ms'\nstorm = '4s'"
    );
    let script = "
import socket, sys, time
leader, link = 'n1', socket.socket(type=socket.SOCK_DGRAM)
link.bind(('', 7)), print('up')
while socket.gethostname() != leader:
    link.sendto(b'.', link.recvfrom(999)[1])
link.setblocking(False)
silence = -1000
while (silence := silence + 1) < 16:
    for n in 1, 2, 3:
        f'n{n}' == leader or link.sendto(b'.' * 500, (f'n{n}', 7))
    time.sleep(0.05)
    try:
        while link.recv(9):
            silence = 0
    except OSError:
        pass
sys.exit('isolated')";
    let folder = finding(&toml, script);
    // Give up after fewer silent iterations, because the loop may run slower on a busy host.
    let script = script.replace("< 16", "< 4");
    for leader in ["n2", "n3"] {
        confirm_with(&folder, &script.replace("n1", leader)).code(1).stderr(&format!("{leader}: isolated"));
    }
}

/// The clients use a symlink as a linearizable register, and print operations faster than `confirm`
/// polls for them. The check passes only if their real order is preserved.
fn a_history_keeps_its_order() {
    let toml = format!(
        "[[node]]\nname = 'n'\nrun = ['sleep', '1000']\n[check]\nmodel = 'kv'\n\
         [[client]]\nname = 'c'\ncount = 3\non = 'n'\nrun = [{PYTHON}, '{{index}}']"
    );
    let script = r#"
import os, sys
me, say = sys.argv[1], lambda text: os.write(1, text.encode() + b'\n')
for n in range(300):
    say('{"op":"put","key":"x","value":%s%d}' % (me, n))
    os.symlink(f'{me}{n}', me), os.rename(me, 'x')
    say('{"return":true}')
    say('{"op":"get","key":"x"}')
    say('{"output":%s}' % os.readlink('x'))"#;
    confirm_with(&finding(&toml, "1 / 0"), script).code(3).stdout("): passed");
}

fn crashes_and_assertions_are_recognized() {
    let assertion = r#"echo '{"antithesis_assert":{"assert_type":"always","message":"m","condition":false}}' \
        >>$ANTITHESIS_SDK_LOCAL_OUTPUT"#;
    for script in ["kill -SEGV $$", assertion] {
        call(finding(CLIENT, script).path(), CONFIRM).code(1).stdout("REPRODUCED: 1 of 1");
    }
}

/// Runs the shell command `preparation` and then `confirm`, in new user and mount namespaces.
fn confirm_after(folder: &Path, preparation: &str) -> Finished {
    let mut command = Command::new("unshare");
    command.args(["-Urm", "sh", "-ec", &format!("{preparation}; exec \"$0\" {CONFIRM}")]);
    finish(command.arg(std::env::current_exe().unwrap()).env(AS_COMMAND, "1").current_dir(folder))
}

fn programs_cannot_reach_the_host() {
    let host = tempfile::tempdir().unwrap();
    let shown = host.path().join("a, b:c");
    fs::create_dir_all(shown.join("mount")).unwrap();
    fs::write(host.path().join("secret"), "").unwrap();
    fs::write(shown.join("small"), "old").unwrap();
    fs::write(shown.join("large"), vec![0; 2 << 20]).unwrap();
    assert!(Command::new("mkfifo").arg(shown.join("fifo")).status().unwrap().success());
    let _reader = fs::File::options().read(true).write(true).open(shown.join("fifo")).unwrap();
    let _unix = UnixListener::bind(shown.join("socket")).unwrap();
    let tcp = TcpListener::bind("127.0.0.1:0").unwrap();
    let toml = format!(
        "[[client]]\nname = 'c'\nuser = 'root'\nreadable = [{shown:?}]\nrun = [{PYTHON}, {shown:?}, '{}']",
        tcp.local_addr().unwrap().port()
    );
    let script = "
import errno, os, socket, sys
def error(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        return error.errno
os.chdir(sys.argv[1])
assert os.listdir('/proc/self/fd') == ['0', '1', '2', '3']
assert open('small').read() == 'old' and not os.path.exists('../secret')
for name in 'small', 'large', 'new':
    error(open, name, 'w')
assert error(socket.socket(socket.AF_UNIX).connect, 'socket')
assert error(os.open, 'fifo', os.O_WRONLY | os.O_NONBLOCK)
assert error(socket.create_connection, ('127.0.0.1', int(sys.argv[2])))
assert error(socket.socket, socket.AF_PACKET, socket.SOCK_RAW) == errno.EAFNOSUPPORT
assert error(os.readlink, '/proc/1/exe') and os.system('unshare -m true')
assert all(os.statvfs(path).f_flag & os.ST_RDONLY for path in ['/proc', '/dev/null'])
assert os.statvfs('.').f_flag & os.ST_NODEV and os.getsid(0) == os.getpid() == 2
assert sorted(os.listdir('/dev')) == 'fd full null ptmx pts random shm stderr stdin stdout urandom zero'.split()";
    let folder = finding(&toml, "1 / 0");
    confirm_with(&folder, script).code(3).stdout("): passed");
    // Repeat with a mount point inside the readable directory, whose entries must then be exposed
    // one by one, and with an inherited file descriptor, which must not leak to the program.
    let preparation = format!("mount -t tmpfs none {shown:?}/mount; exec 7<.");
    confirm_after(folder.path(), &preparation).code(3).stdout("): passed");
    assert_eq!(fs::read(shown.join("small")).unwrap(), b"old");
    assert_eq!(fs::metadata(shown.join("large")).unwrap().len(), 2 << 20);
    assert!(!shown.join("new").exists());
}

/// Counts the running host processes whose environment contains `mark`.
fn processes_with(mark: &str) -> usize {
    let all = fs::read_dir("/proc").unwrap().flatten().flat_map(|it| fs::read(it.path().join("environ")));
    all.filter(|environment| String::from_utf8_lossy(environment).contains(mark)).count()
}

fn nothing_outlives_the_command() {
    let mark = format!("confirming-{}-", std::process::id());
    let folder = finding(&format!("{CLIENT}env.MARK = '{mark}'"), "exit 1");
    let script = "trap '' INT TERM HUP; setsid sleep 1000 & echo running; kill -STOP $$";
    fs::write(folder.path().join("c.sh"), script).unwrap();
    for signal in [Signal::INT, Signal::KILL] {
        // Restore the default SIGINT action. A shell makes its background jobs ignore the signal,
        // and the tests may run as such a job.
        let mut command = Command::new("env");
        command.arg("--default-signal=INT").arg(std::env::current_exe().unwrap()).args(CONFIRM.split(' '));
        command.env(AS_COMMAND, "1").env("MARK", &mark).current_dir(&folder);
        let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
        assert!(lines.any(|line| line.unwrap().ends_with("c: running")));
        assert!(processes_with(&mark) >= 4);
        kill_process(Pid::from_child(&child), signal).unwrap();
        assert_eq!(child.wait().unwrap().code(), None);
        let began = stormglass::internal::Stopwatch::start();
        while processes_with(&mark) > 0 {
            assert!(began.elapsed().as_secs() < 60, "processes are left after {signal:?}");
        }
    }
}

fn it_refuses_without_namespaces() {
    let folder = finding(CLIENT, "echo running; exit 1");
    // Limit the number of namespaces, only within the test's own user namespace. With a limit of 1,
    // the supervisor process of `confirm` gets a namespace but the nodes do not.
    for kind in ["user", "net", "mnt", "pid"] {
        for limit in [0, 1] {
            let preparation = format!("echo {limit} >/proc/sys/user/max_{kind}_namespaces");
            let result = confirm_after(folder.path(), &preparation).code(64).stderr("only in private user");
            assert!(!result.err.contains("c: running"));
        }
    }
    call(folder.path(), "confirm-run").code(64).stderr("internal");
    call(folder.path(), "confirm s.toml --seed 1 --runs 1").code(1).stdout("REPRODUCED: 1 of 1");
    call(folder.path(), "confirm f.json --inputs recorded").code(64).stderr("recorded inputs");
}
