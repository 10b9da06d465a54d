//! gRPC: the health service of tonic, whose client watches a stream of states over a lossy network.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use stormglass::sim::net::LinkConfig;
use stormglass::sim::{Ratio, World, time};
use stormglass::{Seeds, check};
use tonic::transport::{Channel, Server};
use tonic_health::ServingStatus;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Alternates between two states. The last one is `Serving`, unless `forgets` says that it is not reported.
async fn serve(forgets: bool) -> Result<(), Failure> {
    let (reporter, service) = tonic_health::server::health_reporter();
    tokio::spawn(async move {
        for round in 0..10 {
            tokio::time::sleep(Duration::from_millis(300)).await;
            let state = if round % 2 == 0 { ServingStatus::NotServing } else { ServingStatus::Serving };
            if !(forgets && round == 9) {
                reporter.set_service_status("store", state).await;
            }
        }
    });
    Ok(Server::builder().add_service(service).serve(([0, 0, 0, 0], 50051).into()).await?)
}

async fn watch(last: Arc<Mutex<i32>>) -> Result<(), Failure> {
    let channel = Channel::from_static("http://server:50051").connect().await?;
    let request = HealthCheckRequest { service: "store".to_owned() };
    let mut states = HealthClient::new(channel).watch(request).await?.into_inner();
    while let Some(state) = states.message().await? {
        *last.lock().unwrap() = state.status;
    }
    Ok(())
}

/// Checks that a watcher knows the last state soon after it was set.
pub(crate) async fn a_watcher_sees_the_last_state(world: World, forgets: bool) {
    world.links(LinkConfig::default().loss(Ratio::percent(5)));
    let server = world.process("server", move || serve(forgets));
    let last = Arc::new(Mutex::new(-1));
    let seen = last.clone();
    let client = world.process("client", move || {
        let seen = seen.clone();
        async move {
            // The service is not known at first, and partitions may end a stream.
            let follow = async {
                while watch(seen.clone()).await.is_err() {
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            };
            // The stream itself never ends.
            _ = tokio::time::timeout(Duration::from_secs(40), follow).await;
        }
    });
    time::sleep(Duration::from_millis(world.stream("test").below(2000))).await;
    world.partition(&[server], &[client]);
    time::sleep(Duration::from_millis(500)).await;
    world.heal();
    time::sleep(Duration::from_secs(30)).await;
    assert_eq!(*last.lock().unwrap(), ServingStatus::Serving as i32);
}

#[test]
fn a_watcher_of_a_grpc_service_sees_the_last_state() {
    check(Seeds::fresh(100), |world| a_watcher_sees_the_last_state(world, false));
}

#[test]
#[should_panic(expected = "replay:")]
fn a_state_that_is_not_reported_is_caught() {
    check(Seeds::fresh(100), |world| a_watcher_sees_the_last_state(world, true));
}
