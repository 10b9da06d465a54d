//! Tests of `--schedule`, and of `explore`.

use std::fs;
use std::time::Duration;

use serde_json::Value;
use stormglass::sim::net::{Latency, LinkConfig, UdpSocket};
use stormglass::{Stage, Story};

use crate::Test;
use crate::shell::{alone, call};

pub(crate) const TESTS: &[Test] = &[
    ("a_schedule_is_chosen_by_its_name", names),
    ("the_schedule_of_a_seed_is_printed_with_its_replay", portfolio),
    ("a_file_has_its_own_schedule", file),
    ("every_strategy_finds_a_late_message", overtaken),
    ("time_limits_count_under_a_fair_schedule", time_limits),
    ("small_stories_are_explored_completely", complete),
    ("explore_finds_an_order_that_fails", found),
];

const STRATEGIES: [&str; 2] = ["pos", "pctcp3"];

pub(crate) fn stories() -> Vec<Story> {
    vec![
        Story::new("order/overtaken", "The first message arrives first", overtaken_message)
            .catches(["trusts-order"]),
        Story::new("order/punctual", "Twenty rounds take twenty milliseconds", rounds),
        Story::new("order/calm", "Twenty rounds take twenty milliseconds of calm", rounds_and_calm),
        Story::new("order/timed", "Twenty rounds take thirty milliseconds", rounds_in_time)
            .requires_fair_schedule(),
    ]
}

fn steady() -> LinkConfig {
    LinkConfig::with_latency(Latency::Constant(Duration::from_micros(500)))
}

async fn send(socket: &UdpSocket, what: u8, to: &str) {
    socket.send_to(&[what], to).await.expect("sent");
}

/// `a` sends to `b`, which sends to `c`, and then to `c` directly. The direct message arrives first unless it
/// is late.
async fn overtaken_message(stage: Stage) {
    let world = stage.world();
    world.links(steady());
    world.node("b", || async {
        let socket = UdpSocket::bind("0.0.0.0:1").await.expect("a port");
        socket.recv(&mut [0]).await.expect("received");
        send(&socket, 2, "c:1").await;
    });
    world.node("a", || async {
        let socket = UdpSocket::bind("0.0.0.0:1").await.expect("a port");
        stormglass::sim::time::sleep(Duration::from_millis(1)).await;
        send(&socket, 1, "b:1").await;
        stormglass::sim::time::sleep(Duration::from_micros(200)).await;
        send(&socket, 1, "c:1").await;
    });
    let first = std::rc::Rc::new(std::cell::Cell::new(0));
    let received = first.clone();
    world.node("c", move || {
        let received = received.clone();
        async move {
            let socket = UdpSocket::bind("0.0.0.0:1").await.expect("a port");
            let mut what = [0];
            socket.recv(&mut what).await.expect("received");
            received.set(what[0]);
        }
    });
    stage
        .converges(Duration::from_secs(10), "a message arrives at c", || first.get() != 0, String::new)
        .await;
    stage.claim(first.get() == 1, "the direct message is first", || "the other one was".into());
}

/// Starts a node that sends requests to another, and returns the number of replies.
async fn ping(world: stormglass::sim::World) -> std::rc::Rc<std::cell::Cell<u32>> {
    world.links(steady());
    let rounds = std::rc::Rc::new(std::cell::Cell::new(0));
    let made = rounds.clone();
    world.node("echo", || async {
        let socket = UdpSocket::bind("0.0.0.0:1").await.expect("a port");
        while let Ok((_, from)) = socket.recv_from(&mut [0]).await {
            socket.send_to(&[0], from).await.expect("sent");
        }
    });
    world.node("client", move || {
        let made = made.clone();
        async move {
            stormglass::sim::time::sleep(Duration::from_millis(1)).await;
            let socket = UdpSocket::bind("0.0.0.0:1").await.expect("a port");
            loop {
                send(&socket, 1, "echo:1").await;
                // The server may not have opened its socket yet: that depends on the schedule, too.
                let reply =
                    stormglass::sim::time::timeout(Duration::from_millis(5), socket.recv(&mut [0])).await;
                made.set(made.get() + u32::from(reply.is_ok()));
            }
        }
    });
    rounds
}

async fn rounds(stage: Stage) {
    let rounds = ping(stage.world()).await;
    let goal = 20;
    stage
        .converges(
            Duration::from_millis(40),
            "twenty rounds",
            || rounds.get() >= goal,
            || rounds.get().to_string(),
        )
        .await;
    if !stage.use_fair_schedule() {
        stage.sometimes("the schedule was replaced");
    }
}

/// Another task replaces the schedule shortly before the timeout expires.
async fn rounds_and_calm(stage: Stage) {
    let calm = stage.clone();
    drop(stormglass::sim::task::spawn(async move {
        stormglass::sim::time::sleep(Duration::from_millis(35)).await;
        calm.use_fair_schedule();
    }));
    rounds(stage).await;
}

async fn rounds_in_time(stage: Stage) {
    let rounds = ping(stage.world()).await;
    stormglass::sim::time::sleep(Duration::from_millis(30)).await;
    stage.claim(rounds.get() >= 20, "twenty rounds", || rounds.get().to_string());
}

fn names() {
    for line in ["run order/punctual", "fuzz order/punctual", "replay order/punctual:1", "bugs rough/bites"] {
        let said = alone(&format!("{line} --schedule pct9")).code(64);
        said.stderr("'pct9' is not a schedule").stderr("pctcp3");
    }
    let digest = |schedule: &str| {
        let said = alone(&format!("run order/punctual --seed 5 --json --schedule {schedule}"));
        serde_json::from_str::<Value>(&said.out).unwrap()["digest"].as_str().unwrap().to_owned()
    };
    for strategy in STRATEGIES {
        assert_eq!(digest(strategy), digest(strategy), "{strategy}");
        assert_ne!(digest(strategy), digest("fifo"), "{strategy}");
    }
}

fn portfolio() {
    let folder = tempfile::tempdir().unwrap();
    let said = call(folder.path(), "fuzz order/overtaken --from 0 --seeds 300 -v --json r.json").code(1);
    let said = said.stdout("distinct failure").stdout("\n  pos: ");
    let replay = said.out.lines().find_map(|line| line.trim().strip_prefix("replay:  rough ")).unwrap();
    assert!(!replay.contains(" --schedule "), "the seed implies it: {replay}");
    call(folder.path(), replay).code(1).stdout("the other one was");
    call(folder.path(), &format!("{replay} --schedule random")).code(0);

    let result: Value = serde_json::from_slice(&fs::read(folder.path().join("r.json")).unwrap()).unwrap();
    let runs = result["stories"][0]["schedules"].as_object().unwrap();
    assert_eq!(runs.values().map(|runs| runs.as_u64().unwrap()).sum::<u64>(), 300);
    assert_eq!(runs.keys().collect::<Vec<_>>(), ["pctcp3", "pos", "random"]);
    let failure = result["stories"][0]["failures"].as_object().unwrap().values().next().unwrap();
    let found = failure["schedules"].as_object().unwrap();
    assert_eq!(found.keys().collect::<Vec<_>>(), ["pctcp3", "pos"]);
}

fn file() {
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "fuzz order/overtaken --from 0 --seeds 40 --schedule pos").code(1);
    let mut files: Vec<String> = fs::read_dir(folder.path().join("findings"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().to_string_lossy().into_owned())
        .collect();
    files.sort();
    assert!(files[0].ends_with("-pos.json"), "{files:?}");
    call(folder.path(), &format!("replay findings/{} -v", files[0])).code(1).stdout("schedule pos");
    call(folder.path(), &format!("replay findings/{} --schedule pctcp3", files[0]))
        .code(64)
        .stderr("describes a run under pos");
}

fn overtaken() {
    let folder = tempfile::tempdir().unwrap();
    for schedule in ["fifo", "random"] {
        let line = format!("fuzz order/overtaken --from 0 --seeds 100 --schedule {schedule}");
        call(folder.path(), &line).code(0);
    }
    for schedule in STRATEGIES {
        let line =
            format!("fuzz order/overtaken --from 0 --seeds 100 --schedule {schedule} --findings {schedule}");
        call(folder.path(), &line).code(1).stdout("violated: the direct message is first");
    }
    let mut files: Vec<_> =
        fs::read_dir(folder.path().join("pos")).unwrap().map(|file| file.unwrap().path()).collect();
    files.sort();
    let line = format!("shrink {} -o small.json", files[0].display());
    call(folder.path(), &format!("{line} -v")).code(1).stdout("after:   one choice of the schedule");
    call(folder.path(), "replay small.json").code(1).stdout("the other one was");
}

fn time_limits() {
    for schedule in STRATEGIES {
        alone(&format!("fuzz order/punctual --from 0 --seeds 30 --schedule {schedule}")).code(0);
        alone(&format!("fuzz order/calm --from 0 --seeds 30 --schedule {schedule}")).code(0);
        alone(&format!("fuzz order/timed --from 0 --seeds 30 --schedule {schedule}")).code(0);
    }
    let folder = tempfile::tempdir().unwrap();
    call(folder.path(), "fuzz order/punctual --from 0 --seeds 30 --schedule pos --json r.json").code(0);
    let result: Value = serde_json::from_slice(&fs::read(folder.path().join("r.json")).unwrap()).unwrap();
    let ended = result["stories"][0]["seen"]["the schedule was replaced"].as_u64();
    assert!(ended.is_some_and(|ended| ended > 5), "the timeout starts again: {result}");
}

fn complete() {
    for (story, schedules) in [
        ("lock/two_nodes", 4),
        ("lock/three_nodes", 1792),
        ("vote/two_nodes", 23),
        ("vote/three_nodes", 9394),
    ] {
        alone(&format!("explore {story}"))
            .code(0)
            .stdout(&format!("explored completely: {schedules} schedules"));
    }
    alone("explore lock/three_nodes --budget 100")
        .code(3)
        .stdout("not explored completely: no failure in 100 schedules");
}

fn found() {
    for (story, bug) in [
        ("lock/two_nodes", "releases-any"),
        ("lock/three_nodes", "releases-any"),
        ("vote/two_nodes", "votes-late"),
        ("vote/three_nodes", "votes-late"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let said =
            call(folder.path(), &format!("explore {story} --bug {bug}")).code(1).stdout("found in schedule ");
        let replay = said.out.lines().find_map(|line| line.trim().strip_prefix("replay:  rough ")).unwrap();
        call(folder.path(), replay).code(1).stdout(", saved run, ");
    }
}
