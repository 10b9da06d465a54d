//! A server with axum and a client with reqwest, over a network that loses messages, while the server crashes and loses
//! its power.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use services::Mistake;
use services::notes::{self, Note};
use stormglass::sim::net::LinkConfig;
use stormglass::sim::{Ratio, World, time};
use stormglass::{Seeds, check};

/// Checks that every acknowledged note is there exactly once, in order.
pub(crate) async fn every_note_is_stored_once(world: World, mistake: Mistake) {
    world.links(LinkConfig::default().loss(Ratio::percent(5)));
    let server = world.process("server", move || notes::serve(mistake));
    let texts: Vec<String> = (0..20).map(|number| format!("note {number}")).collect();
    let listed: Arc<Mutex<Option<Vec<Note>>>> = Arc::default();
    let client = {
        let (texts, listed) = (texts.clone(), listed.clone());
        world.process("client", move || {
            let (texts, listed) = (texts.clone(), listed.clone());
            async move {
                let notes = notes::store_and_list("http://server:8080", texts).await;
                *listed.lock().unwrap() = Some(notes);
            }
        })
    };
    let faults = world.stream("faults");
    for _ in 0..6 {
        time::sleep(Duration::from_millis(faults.below(1000))).await;
        match faults.below(3) {
            0 => world.crash(server),
            1 => world.power_off(server),
            _ => world.partition(&[server], &[client]),
        }
        time::sleep(Duration::from_millis(faults.below(1000))).await;
        world.heal();
        world.restart(server);
    }
    time::sleep(Duration::from_secs(300)).await;
    let listed = listed.lock().unwrap().take().expect("the client is done five minutes after the last fault");
    let listed: Vec<String> = listed.into_iter().map(|note| note.text).collect();
    assert_eq!(listed, texts);
}

#[test]
fn acknowledged_notes_are_stored_once() {
    check(Seeds::fresh(200), |world| every_note_is_stored_once(world, Mistake::None));
}

#[test]
#[should_panic(expected = "replay:")]
fn a_server_without_fsync_is_caught() {
    check(Seeds::fresh(200), |world| every_note_is_stored_once(world, Mistake::NoSync));
}

#[test]
#[should_panic(expected = "replay:")]
fn a_server_that_ignores_keys_is_caught() {
    check(Seeds::fresh(200), |world| every_note_is_stored_once(world, Mistake::NoKeys));
}
