//! `stormglass serve ray`: the control store, or a worker.

use clap::Args;
use stormglass_harness::internal::CommandResult;
use stormglass_kit::Execute;
use stormglass_kit::addresses::address;
use stormglass_kit::serve::Listen;
use stormglass_ray::{control_store, programs, worker};

#[derive(Args)]
pub(crate) struct Control {
    #[command(flatten)]
    listen: Listen,
}

#[derive(Args)]
pub(crate) struct Worker {
    /// Address to listen on, by which the other workers reach this one
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7001", value_parser = address)]
    listen: String,
    /// Address of the control store
    #[arg(long, value_name = "ADDR", default_value = "127.0.0.1:7000", value_parser = address)]
    control: String,
    /// Number of tasks that are executed at the same time
    #[arg(long, value_name = "N", default_value_t = 2, value_parser = clap::value_parser!(u32).range(1..=1000))]
    slots: u32,
}

impl Execute for Control {
    fn execute(self) -> CommandResult {
        self.listen
            .run("ray", |address| control_store::run(control_store::Config { address, ..Default::default() }))
    }
}

impl Execute for Worker {
    fn execute(self) -> CommandResult {
        let Worker { listen, control, slots } = self;
        let config = worker::Config::new(listen.clone(), control, programs::functions());
        let listen = Listen { address: listen };
        listen.run("ray", |address| worker::run(worker::Config { address, slots: slots as usize, ..config }))
    }
}
