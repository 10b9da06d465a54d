//! Faults of nodes, and the end of their real processes.

use std::collections::BTreeSet;
use std::time::Duration;

use stormglass_sim::fs::{Fault, FaultRule};
use stormglass_sim::process::Exit;
use stormglass_sim::{Seed, Sim, time};

use crate::{Lines, run, sh};

const SECOND: Duration = Duration::from_secs(1);

#[test]
fn only_a_power_loss_takes_unsynced_files() {
    needs_tracing!();
    let after = |seed, loses_power| {
        let outcome = Sim::new(Seed(seed)).run(|world| async move {
            let lines = Lines::default();
            let script = "cat a b 2>/dev/null; echo synced >a; sync; echo cached >b; sleep 100";
            let node = world.exec("job", lines.of(sh(script)));
            time::sleep(SECOND).await;
            if loses_power {
                world.power_off(node)
            } else {
                world.crash(node)
            }
            assert_eq!(world.wait(node).await, Exit::Stopped);
            world.restart(node);
            time::sleep(SECOND).await;
            lines.take()
        });
        outcome.unwrap()
    };
    assert_eq!(after(1, false), ["synced", "cached"]);
    assert!((1..20).any(|seed| after(seed, true) == ["synced"]));
}

#[test]
fn synced_directories_and_new_files_keep_their_paths() {
    needs_tracing!();
    for seed in 1..8 {
        let outcome = Sim::new(Seed(seed)).run(|world| async move {
            let script = "test -d /tmp/a/b && test -f d/f && test -f e/f && exit
                mkdir -p /tmp/a/b d e; sync /tmp/a/b; dd if=/dev/null of=d/f conv=fsync
                touch e/f; sync e/f; exit 1";
            let node = world.exec("job", sh(script));
            assert_eq!(world.wait(node).await, Exit::Code(1));
            world.power_off(node);
            world.restart(node);
            world.wait(node).await
        });
        assert_eq!(outcome.unwrap(), Exit::Code(0));
    }
}

#[test]
fn a_crash_interrupts_a_write_only_between_two_blocks() {
    needs_tracing!();
    let length_after_crash = |seed| {
        let outcome = Sim::new(Seed(seed)).run(|world| async move {
            let script =
                "exec >>/log; printf a; head -c 9000 /dev/zero >/data; (sleep 2; exec dd bs=9000) </data";
            let node = world.exec("job", sh(script));
            time::sleep(SECOND).await;
            let stall = FaultRule::new(Fault::Stall(10 * SECOND)).under("/log");
            world.disk(node, |disk| disk.fault(stall));
            time::sleep(2 * SECOND).await;
            world.crash(node);
            world.disk(node, |disk| disk.content("/log").unwrap().len())
        });
        outcome.unwrap()
    };
    let lengths = BTreeSet::from_iter((1..12).map(length_after_crash));
    assert!(lengths.contains(&4096) && lengths.is_subset(&[1, 4096, 8192, 9001].into()), "{lengths:?}");
}

#[test]
fn a_paused_node_gets_its_signal_later() {
    needs_tracing!();
    run(|world| async move {
        let node = world.exec("job", sh("trap 'exit 5' TERM; sleep 100 & wait"));
        time::sleep(SECOND).await;
        world.pause(node);
        world.terminate(node);
        time::sleep(SECOND).await;
        assert_eq!(world.exit_of(node), None);
        world.resume(node);
        assert_eq!(world.wait(node).await, Exit::Code(5));
    });
}

#[test]
fn an_observer_can_stop_and_start_its_node() {
    needs_tracing!();
    run(|world| async move {
        let own = move || world.id("job").unwrap();
        let program = sh("echo ready; sleep 100").on_line(move |_, _| world.crash(own()));
        assert_eq!(world.wait(world.exec("job", program)).await, Exit::Stopped);
        let again = sh("sleep 1").on_exit(move |_| world.restart(world.id("again").unwrap()));
        let node = world.exec("again", again);
        time::sleep(SECOND * 7 / 2).await;
        assert_eq!(world.starts(node), 4);
    });
}

/// Returns the number of real processes that this thread traces.
fn traced() -> usize {
    let own = std::fs::read_link("/proc/thread-self").unwrap();
    let line = format!("TracerPid:\t{}\n", own.file_name().unwrap().display());
    let statuses = std::fs::read_dir("/proc")
        .unwrap()
        .map(|it| std::fs::read_to_string(it.unwrap().path().join("status")));
    statuses.flatten().filter(|status| status.contains(&line)).count()
}

#[test]
fn no_real_process_outlives_its_node_or_its_world() {
    needs_tracing!();
    let mut sim = Sim::new(Seed(1));
    let started = sim.run(|world| async move {
        let nodes = ["a", "b"].map(|name| world.exec(name, sh("sleep 100 & sleep 100 & wait")));
        time::sleep(SECOND).await;
        nodes
    });
    let [first, _] = started.unwrap();
    assert_eq!(traced(), 6);
    sim.run(|world| async move { world.crash(first) }).unwrap();
    assert_eq!(traced(), 3);
    drop(sim);
    assert_eq!(traced(), 0);
}

#[test]
fn executables_run_next_to_linked_processes() {
    use stormglass_sim::{guard, process};
    needs_tracing!();
    // A fork needs a program with one thread, so this test runs again alone.
    if std::env::var_os("IS_ALONE").is_none() {
        let mut again = std::process::Command::new(std::env::current_exe().unwrap());
        let ended = again
            .args(["--exact", std::thread::current().name().unwrap()])
            .env("IS_ALONE", "1")
            .output()
            .unwrap();
        return assert!(ended.status.success(), "{ended:?}");
    }
    let story = |world: stormglass_sim::World| async move {
        world.process("linked", || std::thread::sleep(SECOND * 9));
        let node = world.exec("job", sh("getent hosts linked >/tmp/a && sleep 2"));
        time::sleep(SECOND).await;
        world.crash(node);
        world.restart(node);
        world.wait(node).await.to_string().into_bytes()
    };
    let ended = guard::in_fork(SECOND * 60, || run(|world| process::on_threads(story(world))));
    assert_eq!(ended.unwrap(), b"exit code 0");
}
