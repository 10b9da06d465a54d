//! What a clerk returns to its only client, which sometimes abandons a call. The history does not show all of
//! it: the clerk records that itself.

use std::collections::BTreeMap;
use std::time::Duration;

use stormglass_base::retry::{Backoff, Retry};
use stormglass_harness::{Stage, Story};
use stormglass_kit as kit;
use stormglass_kit::{Sizes, values};
use stormglass_kvonce::client::{Clerk, Config};
use stormglass_kvonce::server;
use stormglass_sim::net::{Fate, Latency, LinkConfig, Rule};
use stormglass_sim::rand::below;
use stormglass_sim::time::{sleep, timeout};

/// The time limit for a reply, and the longest pause.
const SHORT: Duration = Duration::from_millis(20);

pub(super) fn story() -> Story {
    Story::new(
        "kvonce/results",
        "To a single client the store behaves like a map, even after an abandoned call",
        run,
    )
    .requires_fair_schedule()
}

async fn run(stage: Stage) {
    let (world, probe, checks) = (stage.world(), kit::observer(&stage), stage.clone());
    let (address, bugs) = ("0.0.0.0:81".into(), kit::planted_bugs(&stage));
    kit::start_server(world, "server", server::Config { address, bugs, probe: probe.clone() }, server::run);
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_millis(1))));
    let sizes = Sizes::observe(world);
    let retry = Retry { reply: SHORT, backoff: Backoff { first: SHORT, most: SHORT }, patience: None };
    let config = Config { retry, probe: probe.clone() };
    sleep(SHORT).await;
    stage.client("c0", async move {
        let (mut clerk, mut map) = (Clerk::new("server:81", config), BTreeMap::new());
        for n in checks.each("operations", 0..40) {
            let key = values::KEYS[below(values::KEYS.len() as u64) as usize];
            let value = [String::new(), " ".into(), values::value(&n.to_string())][below(3) as usize].clone();
            operate(&checks, &mut clerk, key, map.entry(key).or_default(), value).await;
        }
    });
    stage.clients_finish(Duration::from_secs(60)).await;
    // The reply is an empty string, whatever the value was.
    sizes.check(&stage, "Put reply", 8);
    let numbers: Vec<u64> = probe.history().iter().map(|operation| operation.op.by().sequence).collect();
    let are_ascending = numbers.is_sorted_by(|one, next| one < next);
    stage.claim(are_ascending, "each operation has a number of its own", || format!("{numbers:?}"));
}

/// Executes an operation on a key that has the value `known`. Its first request or reply may be lost, and the client
/// then waits for the resend, or gives up before it.
async fn operate(stage: &Stage, clerk: &mut Clerk, key: &str, known: &mut String, value: String) {
    let (kind, lost) = (["Get", "Put", "Append"][below(3) as usize], below(3));
    if lost > 0 {
        let message = if lost == 1 { kind.to_owned() } else { format!("{kind} reply") };
        stage.world().rule(Rule::new(Fate::Drop).kind(message).first(1));
    }
    let gives_up = lost > 0 && below(3) == 0;
    let call = async {
        match kind {
            "Get" => return Some(clerk.get(key).await),
            "Append" => return Some(clerk.append(key, &value).await),
            _ => clerk.put(key, &value).await,
        }
        None
    };
    let result = timeout(if gives_up { SHORT / 2 } else { 3 * SHORT }, call).await;
    let is_right =
        result.as_ref().map_or(gives_up, |found| found.as_ref().is_none_or(|found| found == known));
    stage.claim(is_right, "a single client gets the results of a map, after one resend at most", || {
        format!("a {kind} returned {:.200}, and the value was {known:.200}", format!("{result:?}"))
    });
    match kind {
        _ if gives_up && lost == 1 => {}
        "Put" => *known = value,
        "Append" => *known += &value,
        _ => {}
    }
}
