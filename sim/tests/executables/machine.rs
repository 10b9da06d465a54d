//! Tests the machine that an executable sees: unsupported features, CPU, memory and execution
//! speed.

use std::hint::black_box;
use std::io::{IoSlice, Write};
use std::net::UdpSocket;
use std::os::unix::fs::FileExt;
use std::ptr::null_mut;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::mpsc;
use std::thread;
use std::time::{Duration, Instant};

use stormglass_sim::process::{Exit, Program, Resource};
use stormglass_sim::{FindingKind, Outcome, Seed, Sim, time};

use crate::programs::node;
use crate::{Lines, alone, output, run, sh};

fn run_in(sim: &mut Sim, program: Program) -> Outcome<Exit> {
    sim.run(|world| world.wait(world.exec("job", program)))
}

#[test]
fn an_absent_feature_is_listed_once_and_named_in_a_failure() {
    needs_tracing!();
    let program = node(|| {
        for _ in 0..2 {
            // SAFETY: has no pointers.
            assert_eq!(unsafe { libc::syscall(libc::SYS_io_uring_setup, 0, 0) }, -1);
        }
        std::process::exit(std::io::Error::last_os_error().raw_os_error().unwrap());
    });
    let findings = alone(1, program.clone().strict(true)).findings;
    assert!(
        findings[0].kind == FindingKind::Refused && findings[0].message.contains("io_uring_setup"),
        "{findings:?}"
    );
    let (mut sim, lines) = (Sim::new(Seed(1)), Lines::default());
    assert_eq!(run_in(&mut sim, lines.of(program)).unwrap(), Exit::Code(libc::ENOSYS));
    assert!(lines.take().last().unwrap().ends_with("not simulated: the system call io_uring_setup"));
    let listed = Vec::from_iter(sim.executables().absent.into_iter().map(|it| [it.node, it.feature]));
    assert_eq!(listed, [["job", "the system call io_uring_setup"]]);
}

#[test]
fn a_script_names_what_its_failed_command_has_missed() {
    needs_tracing!();
    let lines = alone(1, sh("unshare --user true; exit 3")).unwrap().lines;
    assert!(lines.last().unwrap().ends_with("the system call unshare"), "{lines:?}");
}

#[test]
fn memory_counts_when_it_is_used() {
    needs_tracing!();
    // SAFETY: valid arguments, and only the start of the mapping is written.
    let program = node(|| unsafe {
        let kind = std::env::var("KIND").unwrap().parse::<i32>().unwrap()
            | libc::MAP_ANONYMOUS
            | libc::MAP_NORESERVE;
        let memory = libc::mmap(null_mut(), 1 << 36, libc::PROT_READ | libc::PROT_WRITE, kind, -1, 0);
        assert_ne!(memory, libc::MAP_FAILED);
        memory.write_bytes(1, 96 << 20);
        println!("{}", (libc::sysconf(libc::_SC_PHYS_PAGES) * libc::sysconf(libc::_SC_PAGESIZE)) >> 20);
    });
    for kind in [libc::MAP_PRIVATE, libc::MAP_SHARED] {
        let program = program.clone().env("KIND", kind.to_string());
        assert_eq!(output(program.clone().memory(128 << 20)).last().unwrap(), "128");
        let mut sim = Sim::new(Seed(1));
        let findings = run_in(&mut sim, program.memory(32 << 20)).findings;
        assert!(findings[0].message.starts_with("job used more than its 32 MiB"), "{findings:?}");
        assert_eq!(sim.executables().exceeded, Some(Resource::Memory));
    }
}

#[test]
fn a_slow_run_names_the_program_that_used_the_time() {
    needs_tracing!();
    let mut sim = Sim::new(Seed(1));
    // Under emulation, the programs before the last one take over half a second.
    sim.limit_cpu_time(Duration::from_secs(3));
    let outcome =
        run_in(&mut sim, sh("sleep 5; ln -s $(command -v sha256sum) /tmp; /tmp/sha256sum /dev/zero"));
    assert!(
        outcome.now.as_secs() >= 5 && outcome.findings[0].message.contains("; /tmp/sha256sum on job"),
        "{outcome:?}"
    );
    assert_eq!(sim.executables().exceeded, Some(Resource::Time));
}

#[test]
fn threads_that_only_wait_for_each_other_get_through_time() {
    needs_tracing!();
    output(node(|| {
        let ((ask, asked), (answer, answered)) = (mpsc::channel(), mpsc::channel());
        thread::spawn(move || asked.iter().try_for_each(|()| answer.send(())));
        let start = Instant::now();
        let rounds = (0..30_000)
            .take_while(|_| ask.send(()).is_ok() && answered.recv().is_ok() && start.elapsed().as_secs() < 1);
        assert!((5000..30_000).contains(&rounds.count()));
    }));
}

#[test]
fn a_woken_compiler_finishes_before_its_caller_continues() {
    needs_tracing!();
    let program = node(|| {
        let finished = |name: &str| {
            let ((ask, asked), (answer, answered)) = (mpsc::channel(), mpsc::channel());
            // More calls than a turn has.
            let compile = move |()| answer.send((0..100).map(|_| std::process::id()).max());
            thread::Builder::new()
                .name(name.into())
                .spawn(move || asked.iter().try_for_each(compile))
                .unwrap();
            let is_finished = |_: &u32| {
                thread::sleep(Duration::from_millis(100));
                ask.send(()).unwrap();
                answered.try_recv().is_ok() || answered.recv().is_err()
            };
            (0..10).filter(is_finished).count()
        };
        assert_eq!(finished("C2 CompilerThread0"), 10);
        assert!(finished("worker") < 10);
    });
    output(program.clone());
    output(program.processors(4));
}

#[test]
fn unbuffered_output_to_a_file_is_not_taken_for_polling() {
    needs_tracing!();
    output(node(|| {
        let file = std::fs::File::create("output").unwrap();
        let check = |name: &str, write: &dyn Fn() -> std::io::Result<usize>| {
            let start = Instant::now();
            (0..40_000).for_each(|_| assert_eq!(write().unwrap(), 1));
            // At the rate of other calls these take at least 600 ms.
            assert!(start.elapsed() < Duration::from_millis(500), "{name}: {:?}", start.elapsed());
        };
        check("write", &|| (&file).write(b"x"));
        check("writev", &|| (&file).write_vectored(&[IoSlice::new(b"x")]));
        check("pwrite", &|| file.write_at(b"x", 0));
    }));
}

#[test]
fn a_loop_that_calibrates_a_clock_ends() {
    needs_tracing!();
    output(node(|| {
        assert!((0..24).any(|doublings| {
            let start = Instant::now();
            (0..1 << doublings).for_each(|round| _ = black_box(round));
            start.elapsed() > Duration::from_micros(1)
        }));
    }));
}

#[test]
fn a_loop_that_counts_is_paused_at_the_same_round_in_the_next_run() {
    static STOP: AtomicBool = AtomicBool::new(false);
    static ROUNDS: AtomicU64 = AtomicU64::new(0);
    needs_tracing!();
    let program = node(|| {
        thread::spawn(|| {
            while !STOP.load(SeqCst) {
                ROUNDS.fetch_add(1, SeqCst);
            }
        });
        thread::sleep(Duration::from_millis(10));
        STOP.store(true, SeqCst);
        println!("{ROUNDS:?}");
    });
    let mut first = Sim::new(Seed(1));
    assert_eq!(run_in(&mut first, program.clone()).findings[0].kind, FindingKind::Livelock);
    assert!(first.executables().has_busy_thread);
    let endless = first.executables().endless_loop.unwrap();
    let spent = first.executables().usage[0].processor_time;
    drop(first);
    let mut short = Sim::new(Seed(1));
    short.pause_in(endless);
    short.limit_cpu_time(spent);
    assert!(run_in(&mut short, program.clone()).findings[0].message.contains("earlier attempts"));
    drop(short);
    let [one, other] = [(); 2].map(|()| {
        let mut sim = Sim::new(Seed(1));
        sim.pause_in(endless);
        run_in(&mut sim, program.clone())
    });
    assert_eq!(one.digest, other.digest);
    assert!(one.unwrap().is_success());
}

#[test]
fn the_uptime_outlasts_a_crash_but_not_a_power_loss() {
    needs_tracing!();
    let said = run(|world| async move {
        let (lines, wait) = (Lines::default(), || time::sleep(Duration::from_secs(5)));
        let node = world.exec("db", lines.of(sh("cut -d. -f1 /proc/uptime; sleep 99")));
        for stop in [stormglass_sim::World::crash, stormglass_sim::World::power_off] {
            wait().await;
            stop(world, node);
            world.restart(node);
        }
        wait().await;
        lines.take()
    });
    assert_eq!(said, ["1000", "1005", "1000"]);
}

#[test]
fn the_resolver_of_libc_gets_answers_from_the_name_server() {
    needs_tracing!();
    let lines = output(sh("for name in JOB 10.0.0.2 other; do getent -s dns hosts $name || echo $?; done"));
    assert_eq!(
        Vec::from_iter(lines.join(" ").split_whitespace()),
        ["10.0.0.2", "JOB", "10.0.0.2", "job", "2"]
    );
}

#[test]
fn a_free_port_may_be_given_out_again() {
    needs_tracing!();
    output(node(|| {
        let mut seen = std::collections::BTreeSet::new();
        assert!(
            (0..2000).any(|_| !seen.insert(UdpSocket::bind("127.0.0.1:0").unwrap().local_addr().unwrap()))
        );
    }));
}

#[test]
fn root_becomes_a_user_with_the_capabilities_that_it_keeps() {
    needs_tracing!();
    let script = "drop='setpriv --reuid 7 --regid 8 --groups 9'; $drop id -u; $drop id -G
        $drop sh -c \"kill -0 $$\" 2>/dev/null || echo forbidden
        $drop --inh-caps +kill --ambient-caps +kill sh -c \"kill -0 $$\" && echo allowed
        $drop setpriv --reuid 0 true 2>/dev/null || echo stays";
    assert_eq!(output(sh(script).user(0)), ["7", "8 9", "forbidden", "allowed", "stays"]);
}
