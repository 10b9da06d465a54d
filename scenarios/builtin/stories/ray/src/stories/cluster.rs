//! The control store, the workers and the drivers of a story.

use std::time::Duration;

use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_kit::{Clients, start_server};
use stormglass_ray::bugs::{Bug, Bugs};
use stormglass_ray::driver::Driver;
use stormglass_ray::object::Functions;
use stormglass_ray::programs::{self, Program};
use stormglass_ray::spec::{Ghost, Probe};
use stormglass_ray::{control_store, worker};
use stormglass_sim::NodeId;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

/// The processes of one run.
pub(super) struct Cluster {
    pub(super) stage: Stage,
    pub(super) control: NodeId,
    pub(super) workers: Vec<NodeId>,
    pub(super) drivers: Clients,
    probe: Probe,
    bugs: Bugs,
    /// The time for which a request occupies a worker.
    work: Duration,
    functions: Functions,
}

impl Cluster {
    /// Starts the control store and workers. All properties of `spec` are checked after every step.
    pub(super) fn new(stage: &Stage, workers: u64, slots: usize) -> Cluster {
        Cluster::with(stage, workers, slots, Duration::ZERO, programs::functions())
    }

    /// Starts workers that need so much time for each request, and have these functions.
    pub(super) fn with(
        stage: &Stage,
        workers: u64,
        slots: usize,
        work: Duration,
        functions: Functions,
    ) -> Cluster {
        let (probe, bugs) = (kit::observer(stage), kit::planted_bugs::<Bug>(stage));
        let config = control_store::Config { probe: probe.clone(), ..Default::default() };
        let control = start_server(stage.world(), "control", config, control_store::run);
        let drivers = Clients::new(stage);
        let (stage, nodes) = (stage.clone(), Vec::new());
        let mut cluster = Cluster { stage, control, workers: nodes, drivers, probe, bugs, work, functions };
        for index in 0..workers {
            let name = format!("worker{index}");
            let config = worker::Config { slots, ..cluster.config(&name) };
            cluster.workers.push(start_server(cluster.stage.world(), &name, config, worker::run));
        }
        cluster
    }

    /// Returns the configuration of a worker or a driver.
    pub(super) fn config(&self, name: &str) -> worker::Config {
        let config =
            worker::Config::new(format!("{name}:7000"), "control:7000".into(), self.functions.clone());
        worker::Config { bugs: self.bugs, probe: self.probe.clone(), work: self.work, ..config }
    }

    /// Starts drivers that run some programs each, and keep their processes afterwards.
    pub(super) fn drive(&self, drivers: u64, programs: u64, heights: u64) {
        for index in 0..drivers {
            let config = self.config(&format!("c{index}"));
            self.drivers.start(move |handle| async move {
                let Ok(mut driver) = Driver::new(config).await else { return };
                for _ in handle.steps(0..programs) {
                    let program = Program { height: 1 + below(heights) as u32, seed: below(1 << 30) };
                    _ = handle.perform(format!("{program:?}"), driver.run(program)).await;
                    sleep(Duration::from_millis(below(300))).await;
                }
                keep(driver);
            });
        }
    }

    /// Waits until all programs have ended, and no worker knows of an object any more.
    pub(super) async fn finish(&self) {
        self.stage.clients_finish(Duration::from_secs(60)).await;
        self.free_all("all objects are freed in the end", Duration::from_secs(20)).await;
    }

    /// Waits until the workers keep nothing.
    pub(super) async fn free_all(&self, claim: &str, within: Duration) {
        let used = |ghost: &Ghost| {
            let used = ghost.used();
            if used.is_empty() { String::new() } else { format!("{used:?}") }
        };
        let used = || self.probe.ghost(used).unwrap_or_default();
        self.stage.converges(within, claim, || used().is_empty(), used).await;
    }
}

/// Lets a driver run when its client has ended: its table must become empty.
pub(super) fn keep(driver: Driver) {
    drop(stormglass_sim::task::spawn(async move {
        std::future::pending::<()>().await;
        drop(driver);
    }));
}
