//! The builder methods with which a user configures a Rust cluster test, whether its servers are remote or embedded.

use std::time::Duration;

use super::engine::{Pace, Strictness};
use super::{Cluster, Invariant, PartialOutages};
use crate::Weather;

impl<A> Cluster<A> {
    /// Sets the faults. The [default](Weather::default) has every fault that a durable server must survive.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # use stormglass_runner::Weather;
    /// # async fn test(cluster: Cluster) {
    /// let cluster = cluster.weather(Weather::default().pauses().max_down(2));
    /// # }
    /// ```
    pub fn weather(self, weather: Weather) -> Self {
        Cluster { weather, ..self }
    }

    /// Adds a rule for the lines that the servers print or log.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # async fn test(cluster: Cluster) {
    /// let one_leader = Invariant::one(r"(?<leader>\w+) leads term (?<term>\d+)", "leader").per(["term"]);
    /// let cluster = cluster.invariant(one_leader);
    /// # }
    /// ```
    pub fn invariant(mut self, invariant: Invariant) -> Self {
        self.invariants.push(invariant);
        self
    }

    /// Sets the text that a server prints or logs when it becomes the leader, so that faults can strike it at that
    /// moment. Without it, the server that sends the most counts as the leader.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # async fn test(cluster: Cluster) {
    /// let cluster = cluster.leader_line("became leader");
    /// # }
    /// ```
    pub fn leader_line(self, text: &'static str) -> Self {
        Cluster { leader_line: Some(text), ..self }
    }

    /// Adds a liveness check: while a majority of each group is up and connected, a write must be acknowledged within
    /// `limit`. The time in which links lose or delay messages does not count, and a fault restarts it. A run fails
    /// only once each server of the majority has failed a write after the limit.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # use std::time::Duration;
    /// # async fn test(cluster: Cluster) {
    /// let cluster = cluster.progress(Duration::from_secs(5));
    /// # }
    /// ```
    pub fn progress(self, limit: Duration) -> Self {
        Cluster { progress: Some(limit), ..self }
    }

    /// Sets what happens if a key, a server, a client, an operation or an action works without faults and not after
    /// them.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # async fn test(cluster: Cluster) {
    /// let cluster = cluster.partial_outages(PartialOutages::Warn);
    /// # }
    /// ```
    pub fn partial_outages(self, partial_outages: PartialOutages) -> Self {
        Cluster { strictness: Strictness { partial_outages, ..self.strictness }, ..self }
    }

    /// Does nothing, because every cluster test is strict. The released API reference shows this call.
    #[doc(hidden)]
    pub fn strict(self) -> Self {
        self
    }

    /// Declares that writes need not change what `converges` returns, as with a list of members.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # async fn test(cluster: Cluster) {
    /// # async fn ask(server: u64, request: &str) -> std::io::Result<String> { Ok(String::new()) }
    /// let cluster = cluster.converges(async |server| Ok(ask(server, "MEMBERS").await?)).static_state();
    /// # }
    /// ```
    pub fn static_state(self) -> Self {
        Cluster { has_static_state: true, ..self }
    }

    /// Declares that the server or the group with this name may exchange no message in a whole run, as a spare does.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # async fn test(cluster: Cluster) {
    /// let cluster = cluster.idle("n4");
    /// # }
    /// ```
    pub fn idle(mut self, name: &str) -> Self {
        self.idle.push(name.to_owned());
        self
    }

    /// Sets the number of clients. By default there is one for each server of the first group, and at least three.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # async fn test(cluster: Cluster) {
    /// let cluster = cluster.clients(6);
    /// # }
    /// ```
    pub fn clients(self, count: u64) -> Self {
        Cluster { clients: Some(count), ..self }
    }

    /// Sets the mean pause between two operations of a client. The default is 200 ms, with short periods without any
    /// pause. Setting it turns those off.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # use std::time::Duration;
    /// # async fn test(cluster: Cluster) {
    /// let cluster = cluster.pause(Duration::from_millis(20));
    /// # }
    /// ```
    pub fn pause(self, pause: Duration) -> Self {
        Cluster { pace: Pace { pause, is_binding: true, ..self.pace }, ..self }
    }

    /// Sets the time after which an operation is cancelled, and its outcome is unknown. A call that blocks its
    /// thread is abandoned then. The default is 2 s.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # use std::time::Duration;
    /// # async fn test(cluster: Cluster) {
    /// let cluster = cluster.timeout(Duration::from_secs(5));
    /// # }
    /// ```
    pub fn timeout(self, timeout: Duration) -> Self {
        Cluster { pace: Pace { timeout, ..self.pace }, ..self }
    }

    /// Sets the time between the storm and the final reads. The default is 1 s.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # use std::time::Duration;
    /// # async fn test(cluster: Cluster) {
    /// let cluster = cluster.recovery(Duration::from_secs(10));
    /// # }
    /// ```
    pub fn recovery(self, recovery: Duration) -> Self {
        Cluster { recovery, ..self }
    }

    /// Sets how long the cluster may take for its setup, its first answer, each final read, and to converge.
    /// The default is two minutes.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # use std::time::Duration;
    /// # async fn test(cluster: Cluster) {
    /// let cluster = cluster.deadline(Duration::from_secs(600));
    /// # }
    /// ```
    pub fn deadline(self, deadline: Duration) -> Self {
        Cluster { deadline, ..self }
    }
}
