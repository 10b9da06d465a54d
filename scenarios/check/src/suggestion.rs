//! Suggests the model or the workload that can read a history.

use std::io::Read;

use stormglass_checker::workloads::Workload;
use stormglass_harness::internal::shell_word;

use super::recording::Opened;
use super::{AnyModel, BuiltIn, CheckSpec, ModelName};

/// The most bytes that are examined.
const SAMPLE: u64 = 16 << 20;

/// The most names of operations that are listed.
const MAX_NAMES: usize = 6;

/// A model comes before those that would also accept its histories.
const MODELS: [ModelName; 14] = {
    use ModelName::*;
    [
        Register,
        CasRegister,
        AppendList,
        Kv,
        VersionedKv,
        Counter,
        Set,
        Queue,
        PriorityQueue,
        Stack,
        Lock,
        Bank,
        ListAppend,
        RwRegister,
    ]
};

/// The workloads whose operations no model has.
const WORKLOADS: [Workload; 5] =
    [Workload::Echo, Workload::UniqueIds, Workload::Broadcast, Workload::Kafka, Workload::TotalQueue];

impl CheckSpec {
    /// Says what a file could be checked against, unless that is what was tried.
    pub(super) fn suggestion(&self, file: &str, opened: Opened) -> Option<String> {
        if self.has_program() {
            return None;
        }
        if let Some(stored) = opened.stored.as_ref().and_then(CheckSpec::built_in) {
            self.built_in().filter(|tried| *tried != stored)?;
            return Some(format!(
                "The header names {} {}. Try `stormglass check {}`.",
                stored.option(),
                stored.name(),
                shell_word(file)
            ));
        }
        let mut sample = Vec::new();
        if opened.input.take(SAMPLE).read_to_end(&mut sample).ok()? as u64 == SAMPLE {
            sample.truncate(sample.iter().rposition(|byte| *byte == b'\n')?);
        }
        // Another type of input would compile the readers once more.
        let input = || -> Box<dyn std::io::BufRead + '_> { Box::new(&sample[..]) };
        let mut options = self.options();
        let fits = |name: &ModelName| match (name.keys(), AnyModel::of(*name, false, None)) {
            (Some(keys), _) => self
                .options()
                .read_transactions("", keys, input())
                .is_ok_and(|it| !it.history.transactions.is_empty()),
            (_, model) => model
                .and_then(|it| self.options().read_with(&it.decoder(), "", input(), None).ok())
                .is_some_and(|it| !it.history.operations.is_empty()),
        };
        options.keeps_details = true;
        let mut names = Vec::new();
        for operation in options.read_operations("", input()).into_iter().flat_map(|it| it.history.operations)
        {
            if names.len() <= MAX_NAMES && !names.contains(&operation.f) {
                names.push(operation.f);
            }
        }
        let knows_all = |workload: &Workload| {
            !names.is_empty() && names.iter().all(|it| workload.operations().contains(&&**it))
        };
        let preferred = names.iter().any(|name| name == "put").then_some(ModelName::Kv);
        let model = preferred.into_iter().chain(MODELS).find(fits).map(BuiltIn::Model);
        let advice = match model.or(WORKLOADS.into_iter().find(knows_all).map(BuiltIn::Workload)) {
            Some(fitting) if Some(fitting) == self.built_in() => return None,
            Some(BuiltIn::Model(model)) if model.keys().is_some() => {
                return Some(format!(
                    "These are transactions. Try --model {} --level serializable.",
                    model.name()
                ));
            }
            Some(fitting) => format!("Try --{} {}.", fitting.option(), fitting.name()),
            None if self.subject.is_given() => return None,
            None => "No built-in model reads all of them; --help shows what each expects.".to_owned(),
        };
        let mut names =
            Vec::from_iter(names.iter().map(|name| format!("{:.20}", name.escape_debug().to_string())));
        let last = names.pop()?;
        Some(match names.len() {
            0 => format!("The only operation is {last}. {advice}"),
            MAX_NAMES => format!("The operations are {} and others. {advice}", names.join(", ")),
            _ => format!("The operations are {} and {last}. {advice}", names.join(", ")),
        })
    }
}
