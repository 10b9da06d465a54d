//! Measures how many tasks workers execute per second if one process owns all of them, and if each worker
//! owns its part. Run by `cargo xtask figure ray`.

use std::time::Duration;

use futures::future::try_join_all;
use stormglass_base::figure;
use stormglass_sim::net::{Latency, LinkConfig};
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::ray::control_store;
use stormglass_systems::ray::object::{Content, Context, Functions, Input, Lost};
use stormglass_systems::ray::worker::{self, Config};

/// The number of tasks for each worker.
const TASKS: u8 = 200;

/// The time for which a request occupies a process.
const WORK: Duration = Duration::from_micros(100);

/// Prints for each number of workers the tasks per second with one owner, and with an owner at each worker.
fn main() {
    figure::table("workers | tasks per second, one owner | an owner at each worker");
    for workers in [1, 2, 4, 8, 16] {
        let rate = |owners| Sim::new(Seed(1)).run(move |world| measure(world, workers, owners)).unwrap();
        println!("| {workers} | {:.0} | {:.0} |", rate(1), rate(workers));
    }
}

async fn measure(world: World, workers: usize, owners: usize) -> f64 {
    world.links(LinkConfig::with_latency(Latency::Constant(Duration::from_micros(50))));
    world.node("control", || control_store::run(control_store::Config::default()));
    for index in 0..workers {
        let config = config(&format!("worker{index}"));
        world.node(&format!("worker{index}"), move || worker::run(config.clone()));
    }
    let (sender, ended) = stormglass_sim::sync::oneshot::channel();
    let driver = world.node("driver", std::future::pending::<()>);
    drop(world.spawn_on(driver, async move {
        let driver = worker::start(Config { slots: 0, ..config("driver") }).await.unwrap();
        sleep(Duration::from_secs(1)).await;
        let start = world.now();
        if owners == 1 {
            let all = (0..workers).map(|_| create(&driver));
            try_join_all(all).await.unwrap();
        } else {
            let parts: Vec<_> = (0..owners).map(|_| driver.submit("create", Vec::new())).collect();
            try_join_all(parts.iter().map(|part| part.get())).await.unwrap();
        }
        _ = sender.send(world.now() - start);
    }));
    workers as f64 * f64::from(TASKS) / ended.await.unwrap().as_secs_f64()
}

fn config(name: &str) -> Config {
    let functions = Functions::new(|context: Context, name, _| async move {
        if name == "create" {
            create(&context).await?;
        }
        Ok(Content::default())
    });
    Config {
        slots: 1000,
        work: WORK,
        ..Config::new(format!("{name}:7000"), "control:7000".into(), functions)
    }
}

/// Creates tasks that do nothing, and waits for them.
async fn create(context: &Context) -> Result<(), Lost> {
    let tasks: Vec<_> =
        (0..TASKS).map(|n| context.submit("nothing", vec![Input::Data(vec![n].into())])).collect();
    try_join_all(tasks.iter().map(|task| task.get())).await.map(drop)
}
