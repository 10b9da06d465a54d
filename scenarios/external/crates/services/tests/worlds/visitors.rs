//! A program with `#[tokio::main]`, which is stopped and started as on any machine.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use services::visitors;
use stormglass::sim::{World, time};
use stormglass::{Seeds, check};

/// Checks that the count goes on where it was after an orderly end.
pub(crate) async fn the_count_goes_on(world: World, main: fn() -> io::Result<()>) {
    let server = world.process("server", main);
    let numbers: Arc<Mutex<Vec<u64>>> = Arc::default();
    let seen = numbers.clone();
    world.process("visitor", move || {
        let seen = seen.clone();
        async move {
            // This outlasts the restarts.
            for _ in 0..400 {
                // While the server is down, the connection is refused.
                if let Ok(number) = visitors::enter("server:9000").await {
                    seen.lock().unwrap().push(number);
                }
                tokio::time::sleep(Duration::from_millis(70)).await;
            }
        }
    });
    for _ in 0..3 {
        time::sleep(Duration::from_millis(3000 + world.stream("test").below(4000))).await;
        world.terminate(server);
        time::sleep(Duration::from_secs(1)).await;
        assert!(!world.is_up(server), "the server ends within a second");
        world.restart(server);
    }
    time::sleep(Duration::from_secs(1)).await;
    assert_eq!(world.errors(), [""; 0]);
    let numbers = numbers.lock().unwrap();
    assert!(numbers.len() > 50 && numbers.windows(2).all(|pair| pair[0] < pair[1]), "{numbers:?}");
}

#[test]
fn the_count_survives_an_orderly_end() {
    check(Seeds::fresh(50), |world| the_count_goes_on(world, visitors::main));
}

#[test]
#[should_panic(expected = "replay:")]
fn a_server_that_does_not_save_at_its_end_is_caught() {
    check(Seeds::fresh(50), |world| the_count_goes_on(world, visitors::forgetful_main));
}
