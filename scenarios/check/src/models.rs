//! The table of the built-in models, for `check` and for story files.

use clap::ValueEnum;
use stormglass_checker::models::{
    append_list::AppendList, bank::Bank, cas_register::CasRegister, counter::Counter, kv::Kv, lock::Lock,
    priority_queue::PriorityQueue, queue::Queue, register::Register, set::Set, stack::Stack,
    versioned_kv::VersionedKv,
};
use stormglass_checker::transactions::Keys;

use super::AnyModel;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Against {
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

impl Against {
    /// Creates the selected data type's model, or returns `None` if transactions are selected. The
    /// caller still has to set a bank's initial balances.
    pub(super) fn object(self, missing_is_empty: bool) -> Option<AnyModel> {
        Some(match self {
            Against::Kv => AnyModel::Kv(if missing_is_empty { Kv::lab() } else { Kv::default() }),
            Against::Register => AnyModel::Register(Register),
            Against::CasRegister => AnyModel::CasRegister(CasRegister),
            Against::VersionedKv => AnyModel::VersionedKv(VersionedKv),
            Against::AppendList => AnyModel::AppendList(AppendList),
            Against::Set => AnyModel::Set(Set),
            Against::Counter => AnyModel::Counter(Counter),
            Against::Queue => AnyModel::Queue(Queue),
            Against::Stack => AnyModel::Stack(Stack),
            Against::PriorityQueue => AnyModel::PriorityQueue(PriorityQueue),
            Against::Lock => AnyModel::Lock(Lock),
            Against::Bank => AnyModel::Bank(Bank::default()),
            Against::ListAppend | Against::RwRegister => return None,
        })
    }

    /// Returns whether the keys hold lists or registers, or `None` if the model has no
    /// transactions.
    pub(super) fn keys(self) -> Option<Keys> {
        match self {
            Against::ListAppend => Some(Keys::Lists),
            Against::RwRegister => Some(Keys::Registers),
            _ => None,
        }
    }

    /// Whether the model itself holds the initial state.
    pub(super) fn has_own_state(self) -> bool {
        self == Against::Bank
    }

    pub(super) fn name(self) -> String {
        self.to_possible_value().map_or_else(String::new, |name| name.get_name().into())
    }
}
