//! Applies the recovery rule of simulated runs to a recording. Its faults are unknown, so they are taken to begin
//! with the workload.

use std::time::Duration;

use stormglass_harness::cluster::PartialOutages;
use stormglass_harness::internal::Remark;
use stormglass_harness::internal::cluster::Strictness;
use stormglass_harness::internal::history::{attempt_of, changes};
use stormglass_harness::internal::recovery::{OpCategory, OperationKind, Participant, ProbeScope};
use stormglass_harness::internal::verdict::MissingEvidence;

use super::{Phase, Recording, Round, Setup, Target};

const EXCEPTION: &str = "if it is meant to behave so, set `partial-outages = \"warn\"` in [check]";

impl Setup {
    pub(super) fn scope(&self) -> ProbeScope {
        let kinds = self
            .operations
            .iter()
            .map(|name| OperationKind { name: name.clone(), category: OpCategory::BuiltIn });
        let mut scope = ProbeScope { kinds: kinds.collect(), ..ProbeScope::default() };
        for target @ Target { client, idle, .. } in &self.adapters {
            let server = Participant { is_optional: *idle, ..Participant::new(&target.address(), client) };
            scope.clients.push(Participant { name: client.clone(), ..server.clone() });
            if scope.servers.iter().all(|known| known.name != server.name) {
                scope.servers.push(server);
            }
        }
        scope
    }
}

impl Recording {
    pub(super) fn begin(&mut self, phase: Phase, time: u64) {
        if std::mem::replace(&mut self.phase, phase) == Phase::FinalReads {
            self.first_round =
                self.replicas().map(|replicas| Round { operations: self.operations.clone(), replicas });
            self.operations.iter_mut().for_each(|operation| operation.is_final = false);
            for adapter in &mut self.adapters {
                adapter.has_read_back = false;
                adapter.has_read_since_recovery = false;
            }
        }
        match phase {
            Phase::Workload => self.availability.take_baseline(),
            Phase::Recovered => self.availability.begin_recovered(Duration::from_nanos(time)),
            Phase::Opening | Phase::FinalReads => {}
        }
    }

    /// Counts the latest operation of an adapter, which has ended at this time.
    pub(super) fn count(&mut self, index: usize, time: u64) {
        let adapter = &mut self.adapters[index];
        let Some(operation) = adapter.latest.map(|latest| &self.operations[latest]) else { return };
        let is_answered = operation.answer().is_some();
        adapter.has_answer |= is_answered;
        adapter.has_read_since_recovery |=
            is_answered && self.phase >= Phase::Recovered && !changes(operation);
        if self.phase < Phase::FinalReads {
            let target = &self.setup.adapters[index];
            let attempt = attempt_of(operation, Duration::from_nanos(time));
            self.availability.add_operation(&target.client, &attempt);
            // An adapter's error does not show whether the server has replied.
            self.availability.add_request(&target.address(), &attempt, false);
        }
        if self.phase == Phase::Recovered {
            // The user may have removed a member.
            self.availability.may_have_shrunk = self.availability.has_lost_server();
        }
    }

    /// Returns whether an adapter, given by its index, must make final reads. That of an unused standby need not.
    pub fn needs_read_back(&self, index: usize) -> bool {
        self.adapters[index].has_answer || !self.setup.adapters[index].idle
    }

    /// Describes an outage that prevents a pass.
    pub(super) fn outage(&self) -> Option<String> {
        const ADVICE: &str = "--recovery and --final-timeout give the system more time";
        if self.availability.lacks_write() {
            return Some(format!("no write was acknowledged after the recovery\n{ADVICE}"));
        }
        let outage = self.availability.outages().into_iter().find(|outage| outage.prevents_pass);
        let what = outage.map(|outage| describe(&outage.gap)).or_else(|| self.unreadable_data())?;
        Some(format!("{what}\n{ADVICE}; {EXCEPTION}"))
    }

    /// Names a server that performs reads, but not of all data.
    fn unreadable_data(&self) -> Option<String> {
        let index = self.adapters.iter().position(|it| it.has_read_since_recovery && !it.has_read_back)?;
        let address = self.setup.adapters[index].address();
        (self.setup.partial_outages != PartialOutages::Warn)
            .then(|| format!("{address} answered some reads after the recovery, but not all final reads"))
    }

    /// Describes the outages that a correct system could show too, or that the story tolerates.
    pub(super) fn warnings(&self) -> impl Iterator<Item = String> {
        let tolerated = self.availability.outages().into_iter().filter(|outage| !outage.prevents_pass);
        tolerated.map(|outage| {
            let (what, declaration) = (&describe(&outage.gap), Strictness::declaration(&outage.gap));
            match self.setup.partial_outages {
                PartialOutages::Warn => format!("warning: {}", Remark::DeclaredOutage { what }),
                _ => format!("warning: {}", Remark::NotStrict { what, declaration }),
            }
        })
    }
}

fn describe(gap: &MissingEvidence) -> String {
    match gap {
        MissingEvidence::KeyNotWritable { key } => format!("{}: {key}", gap.warning()),
        MissingEvidence::FewerWork { names, .. } | MissingEvidence::OperationStaysBroken { names, .. } => {
            format!("{}: {} did not recover", gap.warning(), names.join(", "))
        }
        _ => gap.warning(),
    }
}
