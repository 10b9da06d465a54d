//! Messages that are repeated, a control store that forgets whom it has declared failed, and a function whose result varies.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::net::{Fate, Rule};
use stormglass_sim::time::{sleep, timeout};
use stormglass_sim::{NodeId, Seed, Sim, World};
use stormglass_systems::ray::object::{Content, Context, Functions};
use stormglass_systems::ray::{control_store, worker};

const SECOND: Duration = Duration::from_secs(1);

/// Starts a control store, an executor, and a driver in the caller's process. Returns the first and the last, and how often the
/// function `parent` was called. Its value is large, differs from call to call, and refers to an object of the executor.
async fn start(world: World) -> (NodeId, Context, Rc<Cell<u32>>) {
    let control = world.node("control", || control_store::run(control_store::Config::default()));
    let calls = Rc::new(Cell::new(0));
    let counted = calls.clone();
    let functions = Functions::new(move |context: Context, _, _| {
        counted.set(counted.get() + 1);
        let objects = vec![context.put(Content::data("child"))];
        let data = vec![counted.get() as u8; 1000].into();
        async move { Ok(Content { data, objects }) }
    });
    let config =
        |name: &str| worker::Config::new(format!("{name}:7000"), "control:7000".into(), functions.clone());
    let (executor, driver) = (config("executor"), config(&world.name(NodeId::WORLD)));
    world.node("executor", move || worker::run(executor.clone()));
    let context = worker::start(worker::Config { slots: 0, ..driver }).await.unwrap();
    sleep(SECOND).await;
    (control, context, calls)
}

/// The owner handles the first `Finish` for so long that the executor sends it again.
#[test]
fn a_result_that_is_reported_twice_is_kept() {
    for seed in 0..20 {
        let outcome = Sim::new(Seed(seed)).run(|world| async move {
            let (_, driver, calls) = start(world).await;
            world.rule(Rule::new(Fate::Drop).kind("Borrow").first(1));
            let object = driver.submit("parent", Vec::new());
            sleep(5 * SECOND).await;
            assert!(object.get().await.is_ok());
            assert_eq!(calls.get(), 1);
        });
        outcome.unwrap();
    }
}

/// The executor sends no results to a driver that has failed. So that one must learn of its failure, and not wait.
#[test]
fn a_worker_that_has_failed_ends_although_the_control_store_restarts() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let (control, driver, _) = start(world).await;
        let kept = driver.submit("parent", Vec::new());
        assert!(kept.get().await.is_ok());
        world.partition(&[NodeId::WORLD], &[control]);
        sleep(3 * SECOND).await;
        world.crash(control);
        world.heal();
        world.restart(control);
        sleep(2 * SECOND).await;
        let result = timeout(20 * SECOND, driver.submit("parent", Vec::new()).get()).await;
        assert!(matches!(result, Ok(Err(_))) && driver.has_ended());
    });
    outcome.unwrap();
}

/// Negative control: a lost value is computed again, so it stays the same only if its function always has the same result.
#[test]
fn a_function_whose_result_varies_changes_a_value() {
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let (_, driver, _) = start(world).await;
        let object = driver.submit("parent", Vec::new());
        let read = async || object.get().await.unwrap().data[0];
        assert_eq!([read().await, read().await], [1, 1]);
        let executor = world.id("executor").unwrap();
        world.crash(executor);
        world.restart(executor);
        sleep(5 * SECOND).await;
        assert_eq!(read().await, 2);
    });
    outcome.unwrap();
}
