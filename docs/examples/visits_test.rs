use std::time::Duration;

use stormglass::{Stage, Weather};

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

#[stormglass::story]
#[ignore = "another test runs it"]
async fn no_number_is_given_twice(stage: Stage) {
    let server = stage.world().process("server", visits::serve);
    let client = stage.world().process("visitor", visitor);
    stage.runs_indefinitely(client);
    let weather = Weather::lasting(Duration::from_secs(1), Duration::from_secs(10));
    stage.storm(weather.links().power_losses(), &[server], &[client]).await;
}
