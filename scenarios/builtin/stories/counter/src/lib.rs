//! The server that counts requests: its story, and `serve counter`.

use stormglass_counter::message::Add;
use stormglass_counter::server;
use stormglass_harness::Story;
use stormglass_kit as kit;
use stormglass_kit::System;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new("counter", "Server that counts each request once: the smallest example", stories)
        .server("Run the server, whose count is in memory", server::run)
        .known_failure("a request whose reply was lost is counted twice", "counts-resends")
}

fn stories() -> Vec<Story> {
    let swarm = |stage| kit::one_server_swarm(stage, server::run, |_| Add);
    vec![Story::new("counter/swarm", "Each request is counted once, despite network faults", swarm)]
}
