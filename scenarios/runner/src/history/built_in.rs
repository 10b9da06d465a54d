//! The names of the built-in models and workloads.

use clap::ValueEnum;
use stormglass_checker::transactions::Keys;
use stormglass_checker::workloads::Workload;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum ModelName {
    Register,
    CasRegister,
    Kv,
    VersionedKv,
    /// Single appends to a list and reads of it, without transactions; also called `list`
    #[value(alias = "list")]
    AppendList,
    Set,
    Counter,
    Queue,
    Stack,
    PriorityQueue,
    Lock,
    Bank,
    /// Transactions of appends to lists and reads of them
    ListAppend,
    /// Transactions of writes to registers and reads of them
    RwRegister,
}

impl ModelName {
    /// Returns what the keys hold, or `None` if the model has no transactions.
    pub fn keys(self) -> Option<Keys> {
        match self {
            ModelName::ListAppend => Some(Keys::Lists),
            ModelName::RwRegister => Some(Keys::Registers),
            _ => None,
        }
    }

    /// Whether the model itself holds the initial state.
    pub fn has_own_state(self) -> bool {
        self == ModelName::Bank
    }

    pub fn name(self) -> String {
        self.to_possible_value().map_or_else(String::new, |name| name.get_name().into())
    }
}

/// A built-in checker: a sequential model, or the check of one of Jepsen's and Maelstrom's workloads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum BuiltIn {
    Model(ModelName),
    Workload(Workload),
}

impl BuiltIn {
    /// Finds a checker by its name. A workload takes precedence over a model of the same name.
    pub fn named(name: &str) -> Option<BuiltIn> {
        let model = ModelName::from_str(name, false).ok().map(BuiltIn::Model);
        name.parse().ok().map(BuiltIn::Workload).or(model)
    }

    /// Returns the name of the option that selects this checker.
    pub fn option(self) -> &'static str {
        match self {
            BuiltIn::Model(_) => "model",
            BuiltIn::Workload(_) => "workload",
        }
    }

    pub fn name(self) -> String {
        match self {
            BuiltIn::Model(model) => model.name(),
            BuiltIn::Workload(workload) => workload.to_string(),
        }
    }

    /// Returns the model, also of a workload that is checked as one.
    pub fn model(self) -> Option<ModelName> {
        match self {
            BuiltIn::Model(model) => Some(model),
            BuiltIn::Workload(Workload::LinKv) => Some(ModelName::CasRegister),
            BuiltIn::Workload(Workload::TxnListAppend) => Some(ModelName::ListAppend),
            BuiltIn::Workload(Workload::TxnRwRegister) => Some(ModelName::RwRegister),
            BuiltIn::Workload(_) => None,
        }
    }
}
