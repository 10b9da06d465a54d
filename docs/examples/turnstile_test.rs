use std::time::Duration;

use stormglass::{Stage, Weather};

#[stormglass::story]
#[ignore = "the commands of the guide run it"]
async fn every_visitor_is_counted_once(stage: Stage) {
    let counter = stage.world().node("counter", turnstile::counter);
    let gate = stage.clients(1, 20, async |mut gate| {
        let mut entered = 0;
        while gate.next_step().await.is_some() {
            entered += 1;
            assert_eq!(turnstile::enter("counter:7000").await, entered);
        }
    });
    let weather = Weather::lasting(Duration::from_secs(1), Duration::from_secs(10));
    stage.storm(weather.links(), &[counter], &gate).await;
}
