//! The methods of [`Stage`] with which a story starts clients and waits for them. `context/clients/` has their state.

use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::{NodeId, World, guard, node, time};

use super::context::ConditionInputs;
use super::stage::Stage;
use crate::support::RandomStream;
use crate::weather::DEFAULT_STORM;
use crate::weather::conditions::{Condition, Dimension};

/// The range from which each client draws its maximum pause between steps, in milliseconds. Short pauses make
/// operations overlap, and long ones keep a client active until after the storm.
const LONGEST_PAUSE: std::ops::Range<f64> = 10.0..2000.0;

/// The longest time between two steps under the load *lockstep*, in which all clients begin each step together.
const MAX_LOCKSTEP_INTERVAL: Duration = Duration::from_secs(2);

/// The factor by which a dense load shortens pauses.
const DENSE_LOAD_SPEEDUP: u32 = 200;

/// A client that [`Stage::clients`] has started.
pub struct Client {
    stage: Stage,
    name: String,
    steps: std::vec::IntoIter<Step>,
    /// The number of its steps before shrinking.
    step_count: u64,
    /// When it was started, in the time without idle periods.
    began: Duration,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("name", &self.name).field("steps", &self.steps).finish_non_exhaustive()
    }
}

/// One iteration of a [`Client`]'s loop, in which it usually performs one operation.
#[derive(Clone, Debug)]
pub struct Step {
    number: u64,
    unique: String,
    pause: Duration,
}

impl Client {
    /// Returns the name of its node: `c0`, `c1` and so on.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Pauses for a random time of at most two seconds, and returns the next step. `None` after the last one.
    ///
    /// The seed's conditions decide: all clients may begin each step together, hardly pause, or stay
    /// idle for many seconds.
    pub async fn next_step(&mut self) -> Option<Step> {
        let step = self.steps.next()?;
        let context = self.stage.context();
        if !context.conditions.are_drawn() {
            time::sleep(step.pause).await;
            return Some(step);
        }
        // A storm may have idle periods, in which all clients rest. The clock of the pauses stands still meanwhile.
        let idle = context.faults.idle_periods();
        let now = || idle.busy_time(self.stage.world());
        let due = match context.conditions.draw(Dimension::Load, ConditionInputs::default()) {
            Condition::Lockstep => self.lockstep_time(&step),
            Condition::DenseLoad => now() + step.pause / DENSE_LOAD_SPEEDUP,
            _ => now() + step.pause,
        };
        loop {
            let pause = due.saturating_sub(now());
            context.clients.note_client_pause(pause);
            time::sleep(pause).await;
            idle.await_end().await;
            if now() >= due {
                return Some(step);
            }
        }
    }

    /// Returns when all clients begin this step. The steps are spread over the storm, and a late client catches up.
    fn lockstep_time(&self, step: &Step) -> Duration {
        let storm = self.stage.context().faults.storm_length().unwrap_or(DEFAULT_STORM);
        let interval = storm.div_f64(self.step_count as f64).min(MAX_LOCKSTEP_INTERVAL);
        self.began + interval.mul_f64(step.number as f64 + 1.0)
    }
}

impl Step {
    /// Returns the number of the step, from 0. A shrunk run skips some numbers.
    pub fn number(&self) -> u64 {
        self.number
    }

    /// Returns a text that no other step of the run has, as a value to write: `c1.4`.
    pub fn unique(&self) -> &str {
        &self.unique
    }
}

/// Rules out long stalls of threads from now on, as [`Stage::use_fair_schedule`] does, in a test that has no stage. Threads
/// are still preempted, for a microsecond. Outside of a simulation it does nothing.
pub fn use_fair_schedule() {
    if node::is_simulated() {
        guard::unguarded(|| World::of_this_thread().default_schedule());
    }
}

impl Stage {
    /// Starts a client: a new node on which `work` runs once. [`clients_finish`](Stage::clients_finish) waits for it.
    #[track_caller]
    pub fn client(&self, name: &str, work: impl Future<Output = ()> + 'static) -> NodeId {
        self.context.clients.start(name, Box::pin(work))
    }

    /// Waits until every client has finished. If that takes longer than `within`, the run fails
    /// with a liveness violation that lists the unfinished clients and their pending operations.
    /// It also waits for clients that are processes.
    pub async fn clients_finish(&self, within: Duration) {
        self.context.clients.await_all(within).await;
    }

    /// Waits until `condition` holds. After `within`, the run is a liveness violation, whose witness `describe`
    /// returns. The timeout counts only under a fair schedule: an unfair one is replaced first, and the timeout
    /// restarts.
    pub async fn converges(
        &self,
        within: Duration,
        claim: &str,
        condition: impl Fn() -> bool,
        describe: impl Fn() -> String,
    ) {
        let no_stuck_processes = Vec::new;
        self.context.clients.wait_until(within, claim, &condition, &describe, &no_stuck_processes).await;
    }

    /// Registers a function that gets a client's name and describes what that client is waiting for. The description
    /// appears in the failure message if the client does not finish.
    pub fn describe_wait(&self, describe: impl Fn(&str) -> Option<String> + 'static) {
        self.context.clients.describe_wait(describe);
    }

    /// Declares that a client or a background process is not meant to finish, so the story does not wait for it. A
    /// story that has only such clients continues after its storm until one of them gets an answer.
    pub fn runs_indefinitely(&self, node: NodeId) {
        self.context.clients.mark_indefinite(node);
    }

    /// Declares that a node may exit or return an error, because the story restarts it or checks its
    /// exit. The result still counts these exits.
    pub fn allow_exits(&self, node: NodeId) {
        self.context.clients.allow_exits(node);
    }

    /// Switches to the default schedule, which is fair. Returns whether another one was in use; it may have
    /// delayed what the story waits for, so every timeout restarts.
    pub fn use_fair_schedule(&self) -> bool {
        self.context.clients.use_fair_schedule()
    }

    /// Starts `count` clients with `steps` steps each, as [`client`](Stage::client) does, and returns their nodes.
    /// `shrink` leaves out the clients, steps and pauses that a failure does not need.
    ///
    /// ```
    /// # fn story(stage: stormglass_runner::Stage) {
    /// let clients = stage.clients(3, 10, async move |mut me| {
    ///     while let Some(step) = me.next_step().await {
    ///         println!("{} writes {}", me.name(), step.unique());
    ///     }
    /// });
    /// # }
    /// ```
    #[track_caller]
    pub fn clients(&self, count: u64, steps: u64, work: impl AsyncFn(Client) + 'static) -> Vec<NodeId> {
        let work = Rc::new(work);
        let mut nodes = Vec::new();
        for _ in 0..count {
            let name = self.context.clients.free_client_name();
            let is_kept = RandomStream::Clients.open(self.world()).happens();
            let client = is_kept.then(|| self.draw_client(&name, steps));
            let work = work.clone();
            // Create the node even if `shrink` has removed its client, so other nodes keep their addresses and faults.
            nodes.push(self.client(&name, async move {
                if let Some(client) = client {
                    work(client).await;
                }
            }));
        }
        self.context.faults.add_paced_clients(nodes.iter().copied());
        nodes
    }

    /// Draws the pauses of a client, and the steps that `shrink` has left it.
    fn draw_client(&self, name: &str, steps: u64) -> Client {
        let pauses = self.world().stream(&format!("pauses/{name}"));
        let longest = pauses.log_uniform(LONGEST_PAUSE.start, LONGEST_PAUSE.end) as u64;
        let step = |number| Step {
            number,
            unique: format!("{name}.{number}"),
            pause: Duration::from_millis(pauses.below(longest)),
        };
        let kept: Vec<Step> = self.each(name, (0..steps).map(step)).collect();
        let began = self.context.faults.busy_time();
        Client { stage: self.clone(), name: name.into(), steps: kept.into_iter(), step_count: steps, began }
    }
}
