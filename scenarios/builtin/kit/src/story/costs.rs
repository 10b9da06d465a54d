//! What operations cost, compared with a stored table. Repeated, needless or late work makes no result wrong.
//!
//! The table `costs.tsv` is beside the stories of a system, and `cargo xtask costs` rewrites it. A row has a
//! name, a setup, and limits such as `steps 4, Query 30`; a quantity that it does not name has the limit 0.
//!
//! | quantity | meaning |
//! | --- | --- |
//! | `steps` | message delays that one operation waits for |
//! | `ms` | virtual time |
//! | `messages` | all messages, with replies |
//! | `writes` | changes of disks; a record that is appended to a log makes three |
//! | a type of request | requests of this type |
//!
//! A cost may fall, but the first quantity of a measurement not to 0: then nothing was measured.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::LazyLock;
use std::time::Duration;

use stormglass_harness::Stage;
use stormglass_sim::NodeId;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;

/// The latency while operations are measured. It is longer than all disk writes of an operation together, so
/// that the time of an operation tells how many messages it has waited for.
const LATENCY: Duration = Duration::from_millis(20);

/// Whether `cargo xtask costs` runs this program. Then costs are reported as events instead of being checked.
static IS_MEASURING: LazyLock<bool> =
    LazyLock::new(|| std::env::var_os("STORMGLASS_MEASURE_COSTS").is_some());

/// Returns the [`Costs`] of a stage, with the table `costs.tsv` beside the calling file.
#[macro_export]
macro_rules! stored_costs {
    ($stage:expr) => {
        $crate::Costs::new($stage, include_str!("costs.tsv"))
    };
}

/// Measures costs, and checks them against a table.
#[derive(Clone)]
pub struct Costs {
    stage: Stage,
    table: &'static str,
    disks: Vec<NodeId>,
    setup: String,
}

/// A measurement that has begun.
pub struct Meter {
    costs: Costs,
    start: Duration,
    before: BTreeMap<String, u64>,
}

/// A measured value, and the claim that fails if it is above its limit.
struct Measured<'a> {
    quantity: &'a str,
    value: u64,
    claim: &'a str,
}

impl Costs {
    /// Uses this table; see [`stored_costs`].
    pub fn new(stage: &Stage, table: &'static str) -> Costs {
        Costs { stage: stage.clone(), table, disks: Vec::new(), setup: String::new() }
    }

    /// Counts the writes of these nodes.
    pub fn disks(&self, nodes: &[NodeId]) -> Costs {
        Costs { disks: nodes.to_vec(), ..self.clone() }
    }

    /// Adds something on which the costs depend, such as `3 replicas`. Each setup has its own rows.
    pub fn setup(&self, setup: impl Display) -> Costs {
        let separator = if self.setup.is_empty() { "" } else { ", " };
        Costs { setup: format!("{}{separator}{setup}", self.setup), ..self.clone() }
    }

    /// Begins a measurement.
    pub fn start(&self) -> Meter {
        Meter { costs: self.clone(), start: self.stage.world().now(), before: self.totals() }
    }

    /// Executes an operation `count` times in sequence. Checks the steps of one, and the writes and requests of all.
    pub async fn operation(&self, name: &str, count: u32, mut operation: impl AsyncFnMut(u32)) {
        self.stage.world().links(LinkConfig::with_latency(Latency::Constant(LATENCY)));
        // What earlier operations have left to do.
        sleep(LATENCY * 5).await;
        let meter = self.setup(format_args!("{count} times")).start();
        for n in 0..count {
            operation(n).await;
        }
        meter.check_operation(name, count);
    }

    /// Waits for `settle`, in which unfinished work may end, then checks the messages of the next `watched`.
    pub async fn idle(&self, claim: &str, settle: Duration, watched: Duration) {
        sleep(settle).await;
        let meter = self.start();
        sleep(watched).await;
        meter.check(claim, &["messages"]);
    }

    /// Stops all servers for 20 s while clients work. They must repeat their requests, but not too often, and
    /// all must be answered within `recovery` after the servers' return.
    pub async fn outage(&self, servers: &[NodeId], recovery: Duration) {
        let world = self.stage.world();
        servers.iter().for_each(|server| world.crash(*server));
        let meter = self.start();
        sleep(Duration::from_secs(20)).await;
        meter.check("clients repeat their requests, but not too often", &["messages"]);
        servers.iter().for_each(|server| world.restart(*server));
        self.stage.clients_finish(recovery).await;
    }

    /// Checks a value that the story has measured.
    pub fn check(&self, claim: &str, quantity: &str, value: u64) {
        self.compare(claim, &[Measured { quantity, value, claim }]);
    }

    /// Checks a time that the story has measured.
    pub fn check_time(&self, claim: &str, time: Duration) {
        self.check(claim, "ms", milliseconds(time));
    }

    /// Returns the messages, writes and requests since the start of the run.
    fn totals(&self) -> BTreeMap<String, u64> {
        let world = self.stage.world();
        let counters = world.counters();
        let writes = self.disks.iter().map(|node| world.disk(*node, |disk| disk.revision())).sum();
        let mut totals = BTreeMap::from([
            ("messages".to_owned(), counters.total().messages),
            ("writes".to_owned(), writes),
        ]);
        let requests = counters.kinds.into_iter().filter(|(kind, _)| !kind.ends_with(" reply"));
        totals.extend(requests.map(|(kind, tally)| (kind, tally.messages)));
        totals
    }

    fn compare(&self, name: &str, measured: &[Measured<'_>]) {
        if *IS_MEASURING {
            let values: Vec<String> =
                measured.iter().map(|it| format!("{} {}", it.quantity, it.value)).collect();
            self.stage.sometimes(&format!("cost\t{name}\t{}\t{}", self.setup, values.join(", ")));
        } else if let Some(Excess { claim, witness }) = excess(self.table, name, &self.setup, measured) {
            self.stage.fail(&claim, witness);
        }
    }
}

impl Meter {
    /// Checks these quantities since the start, against the row that is named after the claim.
    pub fn check(&self, claim: &str, quantities: &[&str]) {
        let mut spent = self.spent();
        spent.insert("ms".to_owned(), milliseconds(self.elapsed()));
        let measure =
            |&quantity| Measured { quantity, value: spent.get(quantity).copied().unwrap_or(0), claim };
        self.costs.compare(claim, &quantities.iter().map(measure).collect::<Vec<_>>());
    }

    fn check_operation(&self, name: &str, count: u32) {
        let steps = ((self.elapsed() / count).as_nanos() / LATENCY.as_nanos()) as u64;
        let stored =
            row(self.costs.table, name, &self.costs.setup).map_or(0, |limits| limit(limits, "steps"));
        let waits = format!("{name} waits for {stored} messages");
        let sends = format!("{name} costs no needless messages");
        let stores = format!("{name} costs no needless disk writes");
        let mut spent = self.spent();
        spent.remove("messages");
        let writes = spent.remove("writes").unwrap_or(0);
        let mut measured = vec![Measured { quantity: "steps", value: steps, claim: &waits }];
        measured.extend(spent.iter().map(|(quantity, &value)| Measured { quantity, value, claim: &sends }));
        measured.push(Measured { quantity: "writes", value: writes, claim: &stores });
        self.costs.compare(name, &measured);
    }

    fn elapsed(&self) -> Duration {
        self.costs.stage.world().now() - self.start
    }

    fn spent(&self) -> BTreeMap<String, u64> {
        let mut totals = self.costs.totals();
        totals.iter_mut().for_each(|(quantity, total)| *total -= self.before.get(quantity).unwrap_or(&0));
        totals
    }
}

/// A measurement that does not agree with the table.
struct Excess {
    claim: String,
    witness: String,
}

/// Returns the first value that does not agree with its row.
fn excess(table: &str, name: &str, setup: &str, measured: &[Measured<'_>]) -> Option<Excess> {
    let title = || if setup.is_empty() { name.to_owned() } else { format!("{name} ({setup})") };
    let Some(limits) = row(table, name, setup) else {
        let witness = format!("costs.tsv has no row for: {}; `cargo xtask costs` adds it", title());
        return Some(Excess { claim: "each cost has a stored limit".to_owned(), witness });
    };
    measured.iter().enumerate().find_map(|(index, &Measured { quantity, value, claim })| {
        let limit = limit(limits, quantity);
        let found = || format!("{}: {quantity} {value}, and the limit is {limit}", title());
        if value > limit {
            let witness = format!("{}; if the rise is intended, `cargo xtask costs` stores it", found());
            return Some(Excess { claim: claim.to_owned(), witness });
        }
        // Another claim, so that a rise is not shrunk to a run without work.
        let is_nothing = index == 0 && value == 0 && limit > 0;
        is_nothing.then(|| Excess { claim: "a measured cost is not zero".to_owned(), witness: found() })
    })
}

/// Returns the limits of a row.
fn row<'a>(table: &'a str, name: &str, setup: &str) -> Option<&'a str> {
    let key = format!("{name}\t{setup}\t");
    table.lines().find_map(|line| line.strip_prefix(&key))
}

fn limit(limits: &str, quantity: &str) -> u64 {
    let number = |limit: &str| limit.strip_prefix(quantity)?.strip_prefix(' ')?.parse().ok();
    limits.split(", ").find_map(number).unwrap_or(0)
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos().div_ceil(1_000_000)).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cost_may_fall_but_not_rise_or_vanish() {
        let table = "a read\t3 replicas\tsteps 2, GetMap 9, Get 3\na read\tcached\tnothing\n";
        let failed = |setup, steps, quantity, value| {
            let steps = Measured { quantity: "steps", value: steps, claim: "time" };
            let measured = [steps, Measured { quantity, value, claim: "requests" }];
            excess(table, "a read", setup, &measured).map(|excess| excess.claim)
        };
        assert_eq!(failed("3 replicas", 2, "Get", 3), None);
        assert_eq!(failed("3 replicas", 1, "Get", 0), None);
        assert_eq!(failed("cached", 0, "Get", 0), None);
        assert_eq!(failed("3 replicas", 3, "Get", 3).as_deref(), Some("time"));
        assert_eq!(failed("3 replicas", 2, "Get", 4).as_deref(), Some("requests"));
        assert_eq!(failed("3 replicas", 2, "Put", 1).as_deref(), Some("requests"));
        assert_eq!(failed("3 replicas", 0, "Get", 0).as_deref(), Some("a measured cost is not zero"));
        assert_eq!(failed("3", 2, "Get", 3).as_deref(), Some("each cost has a stored limit"));
    }
}
