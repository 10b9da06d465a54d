//! Tasks that create tasks: their stories, `serve ray` and `client ray`.

mod client;
mod serve;
mod stories;

use std::io;

use stormglass_kit::{Deployment, System};
use stormglass_ray::bugs::Bug;

/// Returns the stories, planted bugs and commands of this system.
pub fn system() -> System {
    System::new(
        "ray",
        "Distributed futures: tasks that spawn tasks, on workers that may fail",
        stories::stories,
    )
    .bugs::<Bug>()
    .role::<serve::Control>("control", "Run the control store, which decides who has failed")
    .role::<serve::Worker>("worker", "Run a worker, which executes tasks")
    .client::<client::Client>("Run a program of tasks")
    .cluster(cluster)
    .known_failure("an object is freed while another worker still holds a reference to it", "borrows-late")
}

/// The control store, four workers, and a driver that computes a large tree.
fn cluster(cluster: &mut Deployment) -> io::Result<()> {
    let (control, driver) = (cluster.address()?, cluster.address()?);
    let line = format!("client ray --control {control} --listen {driver} --height 11 --output result");
    cluster.job(&line, |directory| client::check(&directory.join("result")));
    cluster.server_without_data("control", &format!("serve ray control --listen {control}"));
    for index in 0..4 {
        let address = cluster.address()?;
        let line = format!("serve ray worker --listen {address} --control {control}");
        cluster.server_without_data(&format!("worker-{index}"), &line);
    }
    Ok(())
}
