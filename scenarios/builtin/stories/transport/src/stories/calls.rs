//! Calls to a server that crashes, with each of the three promises.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::{Stage, Story, Weather};
use stormglass_kit as kit;
use stormglass_kit::{ClientHandle, Clients, about};
use stormglass_sim::NodeId;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_transport::bugs::Bug;
use stormglass_transport::client::Client;
use stormglass_transport::message::{Request, Semantics};
use stormglass_transport::protocol::Settings;
use stormglass_transport::spec::{self, Ghost};
use stormglass_transport::{connection, server};

const COUNTERS: [&str; 2] = ["a", ""];

pub(super) fn exactly_once() -> Story {
    Story::new(
        "transport/exactly_once",
        "Each call is executed once, although connections and servers fail",
        |stage| run(stage, Semantics::ExactlyOnce),
    )
    .sometimes("a message arrived again")
}

pub(super) fn at_most_once() -> Story {
    Story::new(
        "transport/at_most_once",
        "No call is executed twice, and a client knows which outcomes are unknown",
        |stage| run(stage, Semantics::AtMostOnce),
    )
    .sometimes("an outcome was unknown")
}

pub(super) fn at_least_once() -> Story {
    Story::new(
        "transport/at_least_once",
        "At-least-once semantics: each call is executed, and some more than once",
        |stage| run(stage, Semantics::AtLeastOnce),
    )
    .sometimes("a call was executed again")
}

async fn run(stage: Stage, semantics: Semantics) {
    let (world, probe, bugs) = (stage.world(), kit::observer(&stage), kit::planted_bugs::<Bug>(&stage));
    let settings = Settings { epoch: Duration::from_millis(50), epoch_limit: 10, ..Settings::default() };
    let config =
        server::Config { compact_after: 500, settings, bugs, probe: probe.clone(), ..Default::default() };
    let server = kit::start_server(world, "server", config, server::run);
    let ends = connection::Config { settings, bugs, probe: probe.clone() };
    let new_client = move || Client::new("server:7000", semantics, ends.clone());

    let (clients, added) = (Clients::new(&stage), Rc::new(Cell::new(0)));
    let calls = 1 + world.stream("workload").below(30);
    for _ in 0..4 {
        let (client, added) = (new_client(), added.clone());
        clients.start(move |handle| call(handle, client, calls, added));
    }
    restart_twice(&stage, server).await;
    let weather = Weather::lasting(Duration::from_millis(200), Duration::from_secs(20));
    let weather = weather.links().partitions().crashes().power_losses().pauses().crash_points();
    if semantics != Semantics::AtLeastOnce {
        kit::check_history(&stage, &probe, spec::linearizable);
        clients.storm(weather, &[server], Duration::from_secs(60)).await;
        let copies = probe.ghost(Ghost::counts).unwrap_or_default().copies;
        kit::report_events(&stage, [(copies, "a message arrived again")]);
        return;
    }
    clients.storm(weather, &[server], Duration::from_secs(60)).await;
    is_complete(&clients, new_client(), added.get()).await;
    stage.clients_finish(Duration::from_secs(10)).await;
    let again = probe.ghost(Ghost::counts).unwrap_or_default().executed_again;
    kit::report_events(&stage, [(again, "a call was executed again")]);
}

/// Restarts the server twice in a row, several times. The last process knows of a call only what the one before has written again.
async fn restart_twice(stage: &Stage, server: NodeId) {
    let (world, stream) = (stage.world(), stage.world().stream("restarts"));
    for _ in 0..stream.below(5) {
        sleep(about(stream, Duration::from_millis(150))).await;
        if stage.fault_enabled("two crashes") {
            for _ in 0..2 {
                world.crash(server);
                world.restart(server);
                sleep(Duration::from_millis(5 + stream.below(40))).await;
            }
        }
    }
}

/// Adds to two counters and reads them. `added` is the sum that the server has acknowledged.
async fn call(handle: ClientHandle, mut client: Client, calls: u64, added: Rc<Cell<i64>>) {
    for _ in handle.steps(0..calls) {
        let counter = COUNTERS[below(2) as usize].to_owned();
        let by = 1 + below(100) as i64;
        let (request, by) = match below(3) {
            0 => (Request::Read { counter }, 0),
            _ => (Request::Add { counter, by }, by),
        };
        match handle.perform(format!("{request:?}"), client.call(request)).await {
            Ok(_) => added.set(added.get() + by),
            Err(_) => handle.stage().sometimes("an outcome was unknown"),
        }
    }
}

/// Checks that the counters contain all that was acknowledged.
async fn is_complete(clients: &Clients, mut client: Client, added: i64) {
    clients.start_named("last", async move |handle| {
        let mut sum = 0;
        for counter in COUNTERS {
            let read = Request::Read { counter: counter.to_owned() };
            sum += client.call(read).await.unwrap_or_default();
        }
        handle.stage().claim(sum >= added, "each answered call was executed", || {
            format!("{added} was added, and the counters have {sum}")
        });
    });
}
