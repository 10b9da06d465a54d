//! Invariants over values that nodes publish. They need no memory of the test, whose locks a crash could leave locked.
#![expect(
    clippy::disallowed_types,
    reason = "the threads of processes share the values, and never wait for them"
)]

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::{self, Debug};
use std::rc::Rc;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use stormglass_checker::CollectByInsert;
use stormglass_sim::{NodeId, World, guard, node, notify_watchers};

use super::stage::Stage;
use crate::outcome::Failure;

type ValueCheck<T> = Box<dyn Fn(&BTreeMap<&str, &T>) -> Result<(), String>>;

/// The handle through which nodes show a value to an invariant: see [`Stage::always`]. Clones refer to the same invariant.
pub struct Published<T>(Arc<Mutex<Inbox<T>>>);

/// What nodes have published. The test checks it, so that the user's check runs in no process.
struct Inbox<T> {
    /// The start of each node that has a value.
    starts: BTreeMap<NodeId, u64>,
    changes: Vec<Update<T>>,
}

struct Update<T> {
    /// The nodes that have stopped since the previous change.
    stopped: Vec<NodeId>,
    node: NodeId,
    name: String,
    value: T,
}

struct ValueInvariant<T> {
    claim: String,
    check: ValueCheck<T>,
    published: Published<T>,
    values: BTreeMap<NodeId, (String, T)>,
    is_violated: bool,
}

impl<T> Published<T> {
    /// Replaces the value of the calling node. It is gone when the node stops.
    ///
    /// It should be plain data, since the test reads and drops it, perhaps after its process has crashed.
    pub fn set(&self, value: T) {
        // A thread is not preempted in here, so no crash can leave the lock locked.
        guard::unguarded(|| {
            let (world, name) = (World::of_this_thread(), node::name());
            let node = world.id(&name).expect("only a node can publish a value");
            let Inbox { starts, changes } = &mut *self.inbox();
            let has_stopped =
                |(node, start): &(&NodeId, &u64)| !world.is_up(**node) || world.starts(**node) != **start;
            let stopped = Vec::from_iter(starts.iter().filter(has_stopped).map(|(node, _)| *node));
            starts.retain(|node, _| !stopped.contains(node));
            starts.insert(node, world.starts(node));
            changes.push(Update { stopped, node, name, value });
            notify_watchers();
        });
    }

    fn inbox(&self) -> MutexGuard<'_, Inbox<T>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T: Debug> ValueInvariant<T> {
    /// Checks the state after each new change. Returns the first violation, once.
    fn catch_up(&mut self) -> Vec<Failure> {
        let changes = std::mem::take(&mut self.published.inbox().changes);
        if self.is_violated {
            return Vec::new();
        }
        for Update { stopped, node, name, value } in changes {
            self.values.retain(|node, _| !stopped.contains(node));
            self.values.insert(node, (name, value));
            let by_name: BTreeMap<_, _> =
                self.values.values().map(|(name, value)| (&**name, value)).collect_by_insert();
            if let Err(text) = (self.check)(&by_name) {
                let shown =
                    by_name.iter().map(|(name, value)| format!("{name} has {:.300}", format!("{value:?}")));
                let witness = format!("{text}, when {}", Vec::from_iter(shown).join(", "));
                self.is_violated = true;
                return vec![Failure::of_invariant(&self.claim, &witness)];
            }
        }
        Vec::new()
    }
}

impl<T> Clone for Published<T> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

impl<T> Debug for Published<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Published")
    }
}

impl Stage {
    /// States an invariant over several nodes. Give each a clone of the result, with which it [sets](Published::set) its value.
    ///
    /// `check` runs for each `set`, and gets the values of the nodes that were up then, by their names. Its error fails the run, whose
    /// result then shows these values. A run in which no node has set a value is undecided.
    ///
    /// ```
    /// # fn story(stage: stormglass_runner::Stage) {
    /// let leads = stage.always("at most one node leads", |nodes| {
    ///     let leaders = nodes.values().filter(|leads: &&&bool| ***leads).count();
    ///     if leaders <= 1 { Ok(()) } else { Err(format!("{leaders} lead")) }
    /// });
    /// stage.world().process("n1", move || leads.set(true));
    /// # }
    /// ```
    #[track_caller]
    pub fn always<T: Debug + 'static>(
        &self,
        claim: &str,
        check: impl Fn(&BTreeMap<&str, &T>) -> Result<(), String> + 'static,
    ) -> Published<T> {
        let handle = Published(Arc::new(Mutex::new(Inbox { starts: BTreeMap::new(), changes: Vec::new() })));
        let (claim, check, published) = (claim.to_owned(), Box::new(check), handle.clone());
        let evidence = self.context.evidence.clone();
        evidence.request_check(&claim);
        let invariant =
            ValueInvariant { claim, check, published, values: BTreeMap::new(), is_violated: false };
        let invariant = Rc::new(RefCell::new(invariant));
        let (watched, own) = (invariant.clone(), evidence.clone());
        self.world().watch_notified("story", move || {
            own.report(watched.borrow_mut().catch_up());
            Ok(())
        });
        // Watchers wait while a thread is preempted, and the run may end first.
        self.context.evidence.add_final_check(move || {
            let invariant = &mut *invariant.borrow_mut();
            let failures = invariant.catch_up();
            if !invariant.values.is_empty() {
                evidence.check_ran(&invariant.claim);
            }
            failures
        });
        handle
    }
}
