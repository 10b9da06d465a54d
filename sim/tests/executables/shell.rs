//! Scripts, their files and their streams.

use std::time::Duration;

use stormglass_sim::process::{Exit, Program};
use stormglass_sim::time;

use crate::{Lines, alone, output, run, sh};

#[test]
fn pipelines_run_in_virtual_time() {
    needs_tracing!();
    let script =
        "sleep 86400 & wait; date -u +%F; seq 30000 | sort -rn | head -n 1; uname -n; id -u; echo $ZONE";
    assert_eq!(output(sh(script).env("ZONE", "west")), ["2020-01-02", "30000", "job", "1000", "west"]);
}

#[test]
fn a_seed_repeats_and_another_differs() {
    needs_tracing!();
    let of = |seed| alone(seed, sh("od -N8 /dev/urandom & date +%N & cksum /proc/self/maps; wait"));
    let [first, again, other] = [1, 1, 2].map(of);
    assert_eq!((first.digest, &first.value), (again.digest, &again.value));
    assert_ne!(first.unwrap(), other.unwrap());
}

#[test]
fn written_bytes_are_in_the_digest() {
    needs_tracing!();
    let [one, other] = ["a", "b"].map(|text| alone(1, sh("echo $X >/dev/null").env("X", text)).digest);
    assert_ne!(one, other);
}

#[test]
fn a_limit_on_processes_holds() {
    needs_tracing!();
    let lines = output(sh(
        "for n in 9 0; do prlimit --nproc=$n sh -c 'sleep 1 & echo forked' 2>/dev/null; done; true",
    ));
    assert_eq!(lines, ["forked"]);
}

#[test]
fn processes_signal_each_other() {
    needs_tracing!();
    let script = "trap 'echo caught' USR1; kill -USR1 $$
        (sleep 2; echo late) & kill -STOP $!; sleep 5; echo first; kill -CONT $!; wait
        sleep 9 & kill $!; wait $! 2>/dev/null; echo $?";
    assert_eq!(output(sh(script)), ["caught", "first", "late", "143"]);
    assert_eq!(alone(1, sh("kill -KILL $$")).unwrap().exit, Exit::Signal(9));
}

#[test]
fn changes_stay_on_the_node() {
    needs_tracing!();
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("old"), "machine\n").unwrap();
    let script = "echo node >>old; cat old given >new; cp /bin/cat cat; ./cat new";
    let program = sh(script).current_dir(folder.path()).file("given", "test\n");
    assert_eq!(output(program), ["machine", "node", "test"]);
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1);
    assert_eq!(std::fs::read_to_string(folder.path().join("old")).unwrap(), "machine\n");
    assert!(output(sh("test ! -e \"$OLD\"").env("OLD", folder.path().join("old"))).is_empty());
}

#[test]
fn scripts_run_or_say_why_not() {
    needs_tracing!();
    let script = |text: &str| Program::new("./job").arg("x").file("job", text);
    assert_eq!(output(script("#! /bin/sh -e\necho $0 $1")), ["/job x"]);
    for (text, why) in
        [("#!/bin/sh\r\n", "CRLF"), ("#!/no/shell\n", "/no/shell"), ("\x7fELF", "complete ELF")]
    {
        let findings = alone(1, script(text)).findings;
        assert!(findings[0].message.contains(why), "{findings:?}");
    }
    assert!(Program::new("no-such-program").find().unwrap_err().contains("PATH"));
}

#[test]
fn the_test_talks_through_the_standard_streams() {
    needs_tracing!();
    run(|world| async move {
        let lines = Lines::default();
        let script = "read line; sleep 1; echo $line; wc -c; printf end >&2; exit 3";
        let node = world.exec("job", lines.of(sh(script).piped_stdin()));
        world.write_stdin(node, "hello\n");
        time::sleep(Duration::from_secs(2)).await;
        assert_eq!((lines.take(), world.exit_of(node)), (vec!["hello".to_owned()], None));
        world.write_stdin(node, vec![0; 300_000]);
        world.close_stdin(node);
        assert_eq!(world.wait(node).await, Exit::Code(3));
        assert_eq!(lines.take(), ["300000", "end"]);
        assert!(world.errors()[0].ends_with("exit code 3\n  end"));
    });
}
