//! The driver: the process whose program creates the first tasks.

use bytes::Bytes;
use stormglass_base::server_error::ServerError;
use stormglass_sim::time::sleep;

use crate::object::Context;
use crate::programs::Program;
use crate::spec::Observation;
use crate::worker::{Config, PAUSE, start};

/// A driver. It executes no tasks for others.
#[derive(Debug)]
pub struct Driver {
    config: Config,
    context: Context,
}

impl Driver {
    /// Starts a driver.
    ///
    /// # Errors
    /// If its port cannot be opened.
    pub async fn new(config: Config) -> Result<Driver, ServerError> {
        let config = Config { slots: 0, ..config };
        Ok(Driver { context: start(config.clone()).await?, config })
    }

    /// Runs a program. If a part of it is lost that only the driver can create again, it begins again.
    ///
    /// # Errors
    /// If the control store has taken the driver for failed, and its port cannot be opened again.
    pub async fn run(&mut self, program: Program) -> Result<Bytes, ServerError> {
        let ticket = self.config.probe.call(0, || program);
        loop {
            if let Ok(result) = program.run(&self.context).await {
                self.config.probe.ret(ticket, || result.clone());
                return Ok(result);
            }
            self.config.probe.observe(|| Observation::Repeated(program));
            if self.context.has_ended() {
                self.context = start(self.config.clone()).await?;
            }
            sleep(PAUSE).await;
        }
    }
}
