//! Delays a storm until the system works.

use std::time::Duration;

use stormglass_sim::World;
use stormglass_sim::activity::Phase;
use stormglass_sim::chance::Ratio;
use stormglass_sim::time::sleep;

/// The percentage of seeds that wait. The faults of the others strike during the startup.
const WAITING_SEEDS: u64 = 95;

/// The longest wait. A shrunk run may have no client.
const TIMEOUT: Duration = Duration::from_secs(5);

const POLL: Duration = Duration::from_millis(5);

/// In most seeds, waits until an operation has succeeded. A short storm would otherwise be over before the first election.
pub async fn warm_up(world: World) {
    if !world.stream("warm-up").chance(Ratio::percent(WAITING_SEEDS)) {
        return;
    }
    let deadline = world.now() + TIMEOUT;
    while world.now() < deadline && world.activity(|it| it.operations(Phase::Before).ok) == 0 {
        sleep(POLL).await;
    }
}
