use std::time::Duration;

use stormglass::sim::{World, time};

/// Visits the server in a loop. Each number must be higher than the last one.
async fn visitor() {
    let client = reqwest::Client::builder().timeout(Duration::from_secs(1)).build().unwrap();
    let mut last = 0;
    loop {
        // While the server is down, requests fail.
        if let Ok(reply) = client.post("http://server:8080").send().await
            && let Ok(text) = reply.text().await
        {
            let number: u64 = text.parse().unwrap();
            assert!(number > last, "number {number} after number {last}");
            last = number;
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn power_losses(world: World) {
    let server = world.process("server", visits::serve);
    world.process("visitor", visitor);
    for _ in 0..5 {
        time::sleep(Duration::from_secs(1)).await;
        world.power_off(server);
        time::sleep(Duration::from_secs(1)).await;
        world.restart(server);
    }
}
