//! The periods without faults that programs request by running `$ANTITHESIS_STOP_FAULTS SECONDS`.

use std::rc::Rc;
use std::time::Duration;

use futures::FutureExt;
use stormglass_harness::internal::Remark;
use stormglass_sim::process::{Program, REPORTS};
use stormglass_sim::time::sleep;

use super::Run;
use super::nodes::POLL;
use crate::assertions::STOP_FAULTS;

const SCRIPT: &str = "/.stormglass/stop-faults";

/// The rest of a storm is dropped if it is shorter than this.
const MIN_STORM: Duration = Duration::from_millis(100);

/// Gives a program the script, which passes the request on in the way of an assertion.
pub(super) fn with_script(program: Program) -> Program {
    let script = format!(
        r#"#!/bin/sh
case $1 in ''|.|*[!0-9.]*|*.*.*) echo "usage: ${{0}} SECONDS" >&2; exit 64;; esac
echo "{{\"stormglass_stop_faults\":\"$1\"}}" >>{REPORTS}
"#
    );
    program.env(STOP_FAULTS, SCRIPT).file(SCRIPT, script)
}

impl Run {
    pub(super) fn can_stop_faults(&self) -> bool {
        self.setup.may_stop_faults
    }

    pub(super) fn is_quiet(&self) -> bool {
        self.listeners.borrow().values().any(|listener| self.world.now() < listener.quiet_until.get())
    }

    /// Runs a storm of the length `lasts`, of which the quiet periods are a part. `storm_from` injects
    /// the faults that come after a given time of the storm.
    pub(super) async fn storm_with_quiet_periods(
        self: &Rc<Run>,
        lasts: Duration,
        storm_from: impl AsyncFn(Duration),
    ) {
        let began = self.stage.context().faults.busy_time();
        let elapsed = || self.stage.context().faults.busy_time() - began;
        loop {
            if !self.is_quiet() {
                let run = self.clone();
                let request = async move {
                    while !run.is_quiet() {
                        sleep(POLL).await;
                    }
                };
                let request = request.boxed_local().shared();
                let storm = storm_from(elapsed());
                if !self.stage.context().faults.interrupt_storm_at(request.clone().boxed_local(), storm).await
                    || request.peek().is_none()
                {
                    return;
                }
            }
            self.stage.context().evidence.note(Remark::FaultsSuspended { variable: STOP_FAULTS });
            while self.is_quiet() && elapsed() < lasts {
                sleep(POLL).await;
            }
            if elapsed() + MIN_STORM > lasts {
                return;
            }
        }
    }
}
