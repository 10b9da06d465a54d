//! The methods of [`Stage`] that inject the faults of an application and its dependencies.

use std::rc::Rc;

use stormglass_sim::NodeId;

use super::stage::Stage;
use crate::weather::Weather;
use crate::weather::application::{Deployment, Focus};
use crate::weather::inject::failover::Failover;

impl Stage {
    /// Runs a storm on all nodes, or with one of the strategies that spare the application.
    #[doc(hidden)]
    pub async fn storm_of_application(&self, weather: Weather, deployment: Deployment<'_>) {
        let Deployment { servers, clients, .. } = deployment;
        match Focus::draw(&weather, self.world(), &deployment) {
            Focus::AllNodes => self.storm(weather, servers, clients).await,
            Focus::Dependencies(dependencies) => {
                self.record.borrow_mut().strategies.push("dependencies-only");
                let spared = servers.iter().filter(|node| !dependencies.contains(node));
                self.record.borrow().storm.borrow_mut().exempt.extend(spared);
                self.storm(weather, &dependencies, clients).await;
            }
            Focus::OneDependency { strategy, strikes } => {
                self.record.borrow_mut().strategies.push(strategy);
                self.inject(strikes, servers, clients).await;
            }
        }
    }

    /// Sets what a failover does to its target. The function returns `None` if no name can move now.
    #[doc(hidden)]
    pub fn on_failover(&self, move_name: impl Fn(NodeId) -> Option<Failover> + 'static) {
        self.record.borrow().storm.borrow_mut().on_failover = Some(Rc::new(move_name));
    }
}
