//! Tests which problems fail a story when its programs end, or do not.
#![expect(clippy::disallowed_methods, reason = "code that does not know the simulator")]

use std::future::pending;
use std::io;
use std::time::Duration;

use stormglass::checker::models::kv::Kv;
use stormglass::sim::process::Exit;
use stormglass::{Seeds, Stage, Story, Weather, check, story};
use stormglass_harness::internal::RemarkKind;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{sleep, timeout};

use super::run;

const SECOND: Duration = Duration::from_secs(1);

async fn greeter(address: &str) -> io::Result<()> {
    let listener = TcpListener::bind(address).await?;
    loop {
        _ = listener.accept().await?.0.write_u8(1).await;
    }
}

async fn visitor(address: &str) {
    loop {
        _ = timeout(SECOND, async { TcpStream::connect(address).await?.read_u8().await }).await;
        sleep(SECOND / 2).await;
    }
}

/// Starts `server` and a client that runs forever, crashes the server, and then runs a storm, which
/// restarts it.
async fn visit<F: Future<Output = io::Result<()>> + 'static>(
    stage: Stage,
    server: fn() -> F,
    address: &'static str,
) {
    let server = stage.world().process("server", server);
    let client = stage.world().process("visitor", move || visitor(address));
    stage.runs_indefinitely(client);
    sleep(SECOND).await;
    stage.world().crash(server);
    stage.storm(Weather::lasting(SECOND, SECOND), &[server], &[client]).await;
}

#[inline(never)]
fn check_balance() {
    assert!(std::hint::black_box(false), "the balance is negative");
}

async fn with_panicking_task() {
    tokio::spawn(async { check_balance() });
    sleep(SECOND / 2).await;
}

async fn without_settings() -> io::Result<()> {
    std::fs::read("settings").map(drop)
}

#[story(seeds = 1)]
#[should_panic(expected = "the balance is negative")]
async fn a_panic_in_a_task_fails(stage: Stage) {
    stage.world().process("server", with_panicking_task);
}

#[story(seeds = 1, supervised_panics = ["another message"])]
#[should_panic(expected = "PANIC on client")]
async fn a_panic_in_a_thread_fails(stage: Stage) {
    stage.client("client", async { _ = std::thread::spawn(check_balance).join() });
}

#[story(seeds = 1, supervised_panics = ["balance"])]
async fn a_supervised_panic_passes(stage: Stage) {
    stage.world().process("server", with_panicking_task);
}

#[story(seeds = 1)]
#[should_panic(expected = "No such file")]
async fn an_error_from_main_fails(stage: Stage) {
    stage.world().process("job", without_settings);
}

#[story(seeds = 1, native = true)]
#[should_panic(expected = "out of tickets")]
async fn an_error_of_a_native_node_fails(stage: Stage) {
    stage.world().node("server", || async { Err("out of tickets") });
    stormglass::sim::time::sleep(SECOND).await;
}

#[story(seeds = 1)]
#[should_panic(expected = "exit code 3")]
async fn an_exit_code_fails(stage: Stage) {
    stage.world().process("job", || -> () { std::process::exit(3) });
}

#[story(seeds = 1, native = true)]
async fn a_native_node_can_be_awaited(stage: Stage) {
    let world = stage.world();
    let job = world.node("job", || stormglass::sim::time::sleep(SECOND));
    assert_eq!(world.exit_of(job), None);
    assert_eq!((world.wait(job).await, world.exit_of(job)), (Exit::Code(0), Some(Exit::Code(0))));
    world.crash(job);
    world.restart(job);
    assert_eq!(world.exit_of(job), None);
    let exit = world.wait(job);
    world.crash(job);
    assert_eq!(exit.await, Exit::Stopped);
}

#[story(seeds = 1)]
async fn expected_exits_pass_and_can_be_awaited(stage: Stage) {
    let world = stage.world();
    let job = world.process("job", without_settings);
    stage.allow_exits(job);
    assert_eq!(world.exit_of(job), None);
    assert_eq!(world.wait(job).await, Exit::Code(1));
    let server = world.process("server", pending::<()>);
    world.terminate(server);
    assert_eq!(world.wait(server).await, Exit::Signal(15));
    world.restart(server);
    let exit = world.wait(server);
    world.crash(server);
    assert_eq!(exit.await, Exit::Stopped);
}

#[story(seeds = 1)]
#[should_panic(expected = "the balance is negative")]
async fn a_client_process_is_awaited(stage: Stage) {
    let auditor = stage.world().process("auditor", || async {
        sleep(20 * SECOND).await;
        check_balance();
    });
    stage.storm(Weather::lasting(SECOND, SECOND), &[], &[auditor]).await;
}

#[story(seeds = 1)]
#[should_panic(expected = "visitor has not finished")]
async fn a_client_process_must_finish(stage: Stage) {
    stage.world().process("server", || greeter("0.0.0.0:80"));
    stage.world().process("visitor", || visitor("server:80"));
}

#[story(seeds = 1)]
#[ignore = "another test runs it"]
#[should_panic]
async fn a_crashed_client_has_not_finished(stage: Stage) {
    stage.world().crash(stage.client("auditor", pending()));
}

#[story(seeds = 3)]
async fn a_client_may_run_indefinitely(stage: Stage) {
    visit(stage, || greeter("0.0.0.0:80"), "server:80").await;
}

#[story(seeds = 1)]
#[ignore = "another test runs it"]
#[should_panic]
async fn a_server_must_answer_after_the_storm(stage: Stage) {
    let server = || async {
        if std::fs::create_dir("lock").is_err() {
            let _listener = TcpListener::bind("0.0.0.0:80").await?;
            pending::<()>().await;
        }
        greeter("0.0.0.0:80").await
    };
    visit(stage, server, "server:80").await;
}

#[story(seeds = 1)]
async fn an_async_main_has_the_multi_thread_runtime(stage: Stage) {
    stage.world().process("job", || async { tokio::task::block_in_place(|| ()) });
}

#[story(seeds = 2)]
#[ignore = "another test runs it"]
#[should_panic]
async fn a_server_on_loopback_is_no_pass(stage: Stage) {
    visit(stage, || greeter("127.0.0.1:80"), "server:80").await;
}

#[story(seeds = 1)]
#[ignore = "another test runs it"]
#[should_panic]
async fn a_wrong_name_is_no_pass(stage: Stage) {
    visit(stage, || greeter("0.0.0.0:80"), "sever:80").await;
}

#[story(seeds = 1)]
#[should_panic(expected = "No such file")]
async fn a_server_that_never_starts_is_no_pass(stage: Stage) {
    visit(stage, without_settings, "server:80").await;
}

#[story(seeds = 1)]
async fn a_story_may_test_a_refusal(stage: Stage) {
    stage.world().process("server", || greeter("127.0.0.1:80"));
    stage.clone().client("stranger", async move {
        let is_refused = TcpStream::connect("server:80").await.is_err();
        stage.claim(is_refused, "only local clients get in", String::new);
    });
}

#[story(seeds = 3, from = 0, native = true)]
#[ignore = "another test runs it"]
#[should_panic]
async fn one_lasting_outage_is_enough(stage: Stage) {
    let history = stage.history(Kv::default());
    history.get("x", async { None::<String> }).await;
    stage.storm(Weather::lasting(SECOND, SECOND), &[], &[]).await;
    stormglass::sim::time::sleep(20 * SECOND).await;
    let answer = if stage.seed().0 == 1 { Err("timeout") } else { Ok(None::<String>) };
    _ = history.get("x", async { answer }).await;
}

#[story(seeds = 1)]
#[ignore = "another test runs it"]
#[should_panic]
async fn every_replica_must_come_back(stage: Stage) {
    let server = || async {
        if std::fs::create_dir("lock").is_err() {
            pending::<()>().await;
        }
        greeter("0.0.0.0:80").await
    };
    let servers = ["a", "b", "c"].map(|name| stage.world().process(name, server));
    sleep(SECOND).await;
    stage.world().crash(servers[2]);
    stage.storm(Weather::lasting(SECOND, SECOND), &servers, &[]).await;
}

/// Records an operation that is answered only in seeds 2 and above.
async fn answer_from_seed_two(stage: Stage) {
    let answer = if stage.seed().0 >= 2 { Ok(None::<String>) } else { Err("timeout") };
    _ = stage.history(Kv::default()).get("x", async { answer }).await;
}

#[story(seeds = 3, from = 0, native = true)]
#[ignore = "another test runs it"]
#[should_panic]
async fn most_runs_must_test_something(stage: Stage) {
    answer_from_seed_two(stage).await;
}

#[story(seeds = 5, from = 0, native = true)]
async fn some_runs_may_test_nothing(stage: Stage) {
    answer_from_seed_two(stage).await;
}

#[test]
fn the_printed_command_replays_an_expected_failure() {
    let folder = tempfile::tempdir().unwrap();
    let test =
        run(folder.path(), &["endings::a_panic_in_a_task_fails", "--exact", "--nocapture"]).has(0, &[]);
    let words = Vec::from_iter(test.after("replay:").split(' ').skip_while(|word| *word != "--stormglass"));
    assert!(!words.is_empty(), "{}", test.text);
    run(folder.path(), &words).has(1, &["the balance is negative"]);
}

#[test]
fn a_test_without_a_verdict_says_why_and_is_no_expected_failure() {
    let folder = tempfile::tempdir().unwrap();
    for (test, why) in [
        ("endings::a_crashed_client_has_not_finished", "auditor did not run to its end"),
        ("endings::a_server_must_answer_after_the_storm", "no client got a reply after the storm"),
        ("endings::a_server_on_loopback_is_no_pass", "the port is bound to another address"),
        ("endings::a_wrong_name_is_no_pass", "visitor looked for 'sever'"),
        ("endings::one_lasting_outage_is_enough", "all reads or all writes after the storm have failed"),
        ("endings::every_replica_must_come_back", "c no longer listens"),
        ("endings::most_runs_must_test_something", "no operation returned"),
        ("endings::a_read_must_follow_a_fault", "no read was answered after any fault"),
        ("one_process::a_bug_cannot_be_planted", "need a `Stage`"),
        ("passing::inconclusive_runs_are_no_pass", "UNDECIDED: all 3 runs were inconclusive"),
        ("passing::declared_events_must_occur", "UNDECIDED: never seen in 3 runs: an election"),
        ("passing::a_native_story_has_no_processes", "remove `native = true`"),
        ("passing::a_native_story_has_no_tokio", "remove `native = true`"),
        ("passing::a_wrong_setting_is_named", "the setting `date`: '31.1.2026' is not a date"),
        ("passing::no_seed_is_no_pass", "a test needs at least one"),
    ] {
        run(folder.path(), &["--ignored", "--exact", test]).has(101, &[why, "needs a violation"]);
    }
}

#[test]
fn check_counts_untested_runs_as_a_campaign_does() {
    let passes = |seeds| {
        let story = || Story::new("answers", "some are answered", answer_from_seed_two);
        std::panic::catch_unwind(|| story().check(Seeds::range(0..seeds))).is_ok()
    };
    assert!(passes(5) && !passes(3));
}

#[test]
#[should_panic(expected = "the balance is negative")]
fn check_fails_on_a_caught_panic() {
    check(Seeds::one(1), |world| async move { _ = world.process("server", with_panicking_task) });
}

#[story(edition = 1, seeds = 1)]
#[should_panic(expected = "the balance is negative")]
async fn the_setting_edition_is_ignored(stage: Stage) {
    stage.world().process("server", with_panicking_task);
}

#[story(ends_at_return = true, seeds = 1)]
async fn a_story_that_ends_at_return_may_leave_a_client_blocked(stage: Stage) {
    stage.client("waiter", pending());
    sleep(SECOND).await;
}

#[story(ends_at_return = true, seeds = 1)]
#[should_panic(expected = "the balance is negative")]
async fn a_panic_fails_a_story_that_ends_at_return(stage: Stage) {
    stage.world().process("server", with_panicking_task);
    sleep(SECOND).await;
}

#[story(ends_at_return = true, seeds = 1, native = true)]
#[should_panic(expected = "out of tickets")]
async fn an_error_fails_a_story_that_ends_at_return(stage: Stage) {
    stage.world().node("server", || async { Err("out of tickets") });
    stormglass::sim::time::sleep(SECOND).await;
}

#[story(seeds = 1, native = true)]
#[ignore = "part of another test"]
async fn untroubled_story(stage: Stage) {
    stage.world().node("server", || async {
        let _listener = stormglass::sim::net::TcpListener::bind("0.0.0.0:80").await;
        pending::<()>().await
    });
    stormglass::sim::time::sleep(SECOND).await;
}

#[test]
fn a_test_warns_that_it_has_no_faults() {
    let folder = tempfile::tempdir().unwrap();
    RemarkKind::NoFaults.assert_in(&run(folder.path(), &["--ignored", "untroubled_story"]).has(0, &[]).text);
}

/// Both servers listen at first. After a restart, the second stays a standby.
#[story(seeds = 1, native = true)]
#[ignore = "part of another test"]
async fn story_with_a_standby(stage: Stage) {
    let world = stage.world();
    world.node("sweeper", pending::<()>);
    let servers = ["leader", "standby"].map(|name| {
        let starts = std::rc::Rc::new(std::cell::Cell::new(0));
        world.node(name, move || {
            let listens = name == "leader" || starts.replace(1) == 0;
            async move {
                let _listener = if listens {
                    stormglass::sim::net::TcpListener::bind("0.0.0.0:80").await.ok()
                } else {
                    None
                };
                pending::<()>().await
            }
        })
    });
    stormglass::sim::time::sleep(SECOND).await;
    world.crash(servers[1]);
    world.restart(servers[1]);
    stage.storm(stormglass::Weather::lasting(SECOND, SECOND).pauses(), &servers, &[]).await;
}

#[test]
fn a_test_warns_of_programs_that_may_be_stuck() {
    let folder = tempfile::tempdir().unwrap();
    let ran = run(folder.path(), &["--ignored", "story_with_a_standby"]).has(0, &[]);
    RemarkKind::StillRunning.assert_in(&ran.text);
    RemarkKind::NotListening.assert_in(&ran.text);
}

#[story(seeds = 1, shrink = "1ms")]
#[ignore = "part of another test"]
async fn panicking_story(stage: Stage) {
    stage.world().process("server", with_panicking_task);
}

#[test]
#[ignore = "part of another test"]
fn panicking_check() {
    check(Seeds::one(1), |_| async { check_balance() });
}

#[test]
fn a_backtrace_shows_the_code_that_panicked() {
    let folder = tempfile::tempdir().unwrap();
    for test in ["panicking_story", "panicking_check"] {
        run(folder.path(), &["RUST_BACKTRACE=1", "--ignored", test]).has(101, &["check_balance"]);
    }
}

#[story(seeds = 1)]
#[should_panic(expected = "has aborted its process: the balance is negative")]
async fn a_panic_of_a_destructor_does_not_hide_the_first(stage: Stage) {
    struct Account;
    impl Drop for Account {
        fn drop(&mut self) {
            panic!("the account is still open");
        }
    }
    let bank = stage.world().process("bank", || {
        _ = std::panic::catch_unwind(|| panic!("an unrelated panic"));
        let _account = Account;
        check_balance();
    });
    stage.world().wait(bank).await;
}

#[story(seeds = 1)]
#[should_panic(expected = "the balance is negative")]
async fn a_panic_of_main_does_not_hide_a_caught_one(stage: Stage) {
    stage.world().process("bank", || std::panic::catch_unwind(check_balance).unwrap());
}

/// Reads before a crash and writes after it. Only seed 3 also reads after it.
async fn read_before_the_crash(stage: Stage) {
    use stormglass::weather::{Kind, Strike, Target};
    let server = stage.world().process("server", pending::<()>);
    let history = stage.history(Kv::default());
    let early = history.clone();
    let client = stage.client("client", async move {
        early.put("x", "1", async {}).await;
        early.get("x", async { Some("1") }).await;
    });
    stage
        .inject(vec![Strike::new(Kind::Crashes, SECOND, SECOND, [Target::Leader])], &[server], &[client])
        .await;
    history.put("y", "1", async {}).await;
    if stage.seed().0 == 3 {
        history.get("x", async { Some("1") }).await;
    }
}

#[story(seeds = 3, from = 0)]
#[ignore = "another test runs it"]
#[should_panic]
async fn a_read_must_follow_a_fault(stage: Stage) {
    read_before_the_crash(stage).await;
}

#[story(seeds = 4, from = 0)]
async fn one_run_with_a_read_after_a_fault_is_enough(stage: Stage) {
    read_before_the_crash(stage).await;
}

/// Starts a native client that asserts something after the story has returned.
fn start_late_client(stage: &Stage, has_socket: bool) {
    use stormglass::sim::net::UdpSocket;
    let open = async |address| UdpSocket::bind(address).await.unwrap();
    stage.world().node("server", move || async move {
        let _socket = open("0.0.0.0:7000").await;
        pending::<()>().await;
    });
    stage.world().node("auditor", move || async move {
        let _socket = if has_socket { Some(open("0.0.0.0:0").await) } else { None };
        stormglass::sim::time::sleep(5 * SECOND).await;
        check_balance();
    });
}

#[story(seeds = 1, native = true)]
async fn a_crashed_server_of_calls_is_no_unfinished_client(stage: Stage) {
    use stormglass::sim::net::{UdpSocket, rpc};
    let world = stage.world();
    let _peer = world.node("peer", || async {
        let _socket = UdpSocket::bind("0.0.0.0:7000").await;
        pending::<()>().await
    });
    let server = world.node("server", || async {
        let server = rpc::Server::bind("0.0.0.0:7000").await?;
        UdpSocket::bind("0.0.0.0:0").await?.send_to(b"hello", "peer:7000").await?;
        server.serve().await
    });
    stormglass::sim::time::sleep(SECOND).await;
    world.crash(server);
}

#[story(seeds = 1, shrink = "1ms")]
#[should_panic(expected = "the balance is negative")]
async fn a_native_client_is_awaited(stage: Stage) {
    start_late_client(&stage, false);
}

#[story(seeds = 1, shrink = "1ms")]
#[should_panic(expected = "the balance is negative")]
async fn a_native_client_with_a_socket_for_datagrams_is_awaited(stage: Stage) {
    start_late_client(&stage, true);
}
