//! Finds the static variables that survive the restart of a native node, and gives nodes their own copies of them.
//!
//! Native nodes share the statics of the test, which is fast, and lets the test observe them. An ordinary run therefore
//! only notes which variables have changed when a node restarts. The harness then repeats it with [`PrivateStatics`].
//! In a trial, where all nodes share one thread, they always have copies of its thread-local variables.
#![expect(unsafe_code, reason = "static variables are read and written by their addresses")]

use std::any::Any;
use std::collections::BTreeSet;
use std::future::Future;
use std::pin::Pin;
use std::sync::OnceLock;
use std::task::{Context, Poll};

use serde::{Deserialize, Serialize};

use super::executor::{JoinError, Runnable};
use super::{CONTEXT, WorldState, statics, with_world};
use crate::NodeId;
use crate::linux::fork::named_statics;

/// The variables of the code under test.
static WATCHED: OnceLock<Vec<Variable>> = OnceLock::new();

struct Variable {
    name: &'static str,
    address: usize,
    /// The value before any world has run.
    first: Vec<u8>,
}

impl Variable {
    fn value(&self) -> &[u8] {
        // SAFETY: the symbol table has a variable of this size here. No other thread runs the code under test, and callers
        // drop the slice before that code continues.
        unsafe { std::slice::from_raw_parts(self.address as *const u8, self.first.len()) }
    }

    fn has_changed(&self) -> bool {
        self.value() != self.first
    }
}

/// Makes worlds note which static variables of these crates survive a restart. Call it before any world has run, in a
/// process that runs one at a time. It has no effect on a platform or in a program without symbols.
pub fn watch_statics(crates: &[&str]) {
    WATCHED.get_or_init(|| {
        let mut watched = Vec::new();
        for (name, memory) in named_statics(crates) {
            // The macros of `tracing` put the state of each call site into the crate that uses them.
            if !name.ends_with("::__CALLSITE") {
                let mut variable = Variable { name, address: memory.start, first: vec![0; memory.len()] };
                variable.first = variable.value().to_vec();
                watched.push(variable);
            }
        }
        // What an allocation changes belongs to the allocator, which all nodes must share.
        let _block = std::hint::black_box(Vec::<u8>::with_capacity(1 << 10));
        watched.retain(|variable| !variable.has_changed());
        watched
    });
}

/// The watched variables of which each native node gets a copy of its own.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct PrivateStatics {
    /// Their paths.
    pub names: Vec<String>,
    /// Whether a restart resets the copy of the node, as on a real machine.
    pub resets: bool,
}

/// What a world knows about the watched variables.
pub(crate) struct NativeStatics {
    /// The variables that had changed when a native node restarted.
    pub(crate) survivors: BTreeSet<&'static str>,
    /// Whether nodes have [`PrivateStatics`].
    has_private: bool,
    copies: Copies,
}

/// The variables of which each native node has a copy.
struct Copies {
    variables: Vec<Copied>,
    /// The node whose values are in place.
    active: NodeId,
    /// For each node, the bytes of all variables. Those of the active node are outdated.
    values: Vec<Vec<u8>>,
}

struct Copied {
    address: usize,
    first: &'static [u8],
    /// Whether a restart gives it its first value again.
    resets: bool,
}

impl NativeStatics {
    pub(crate) const fn new() -> Self {
        let copies = Copies { variables: Vec::new(), active: NodeId::WORLD, values: Vec::new() };
        Self { survivors: BTreeSet::new(), has_private: false, copies }
    }

    pub(crate) fn make_private(&mut self, PrivateStatics { names, resets }: &PrivateStatics) {
        self.has_private = true;
        for Variable { address, first, .. } in watched().filter(|it| names.iter().any(|name| name == it.name))
        {
            self.copies.variables.push(Copied { address: *address, first, resets: *resets });
        }
    }
}

/// Gives each start of a native node its own values of these thread-local variables, as if it had its own thread.
/// Each is given by its address and its first value. Call it before the first step of a world, in a fork.
pub(crate) fn copy_thread_locals(variables: impl Iterator<Item = (usize, &'static [u8])>) {
    let copied = variables.map(|(address, first)| Copied { address, first, resets: true });
    with_world(|world| world.native_statics.copies.variables.extend(copied));
}

fn watched() -> impl Iterator<Item = &'static Variable> {
    WATCHED.get().into_iter().flatten()
}

impl Copies {
    /// Calls `act` with each variable, and with the bytes that a node has for it.
    fn for_each(&mut self, node: NodeId, act: impl Fn(&Copied, &mut [u8])) {
        let mut rest = &mut self.values[node.index()][..];
        for variable in &self.variables {
            act(variable, rest.split_off_mut(..variable.first.len()).expect("a node has all variables"));
        }
    }

    /// Puts the values of `node` in place. Returns the node whose values were there.
    fn switch_to(&mut self, node: NodeId) -> NodeId {
        // A variable may belong to the allocator, so nothing is allocated between saving and loading.
        while self.values.len() <= node.index() {
            self.values.push(self.variables.iter().flat_map(|it| it.first).copied().collect());
        }
        // SAFETY: the variable is writable and has this size, and no other thread runs. A reference that one node has
        // passed to another may now see a value that it does not expect, so only a fork has copies.
        let in_place =
            |it: &Copied| unsafe { std::slice::from_raw_parts_mut(it.address as *mut u8, it.first.len()) };
        self.for_each(self.active, |variable, saved| saved.copy_from_slice(in_place(variable)));
        self.for_each(node, |variable, saved| in_place(variable).copy_from_slice(saved));
        std::mem::replace(&mut self.active, node)
    }
}

/// Keeps the values of a node in place until it is dropped, which a panic does too.
pub(crate) struct StaticsInPlace {
    previous: NodeId,
}

impl Drop for StaticsInPlace {
    fn drop(&mut self) {
        with_world(|world| world.native_statics.copies.switch_to(self.previous));
    }
}

impl WorldState {
    fn is_native(&self, node: NodeId) -> bool {
        let state = &self.nodes[node.index()];
        node != NodeId::WORLD && !state.observed.is_linked && state.executable.is_none()
    }

    /// Notes what survives the start of a node. If nodes have copies, puts that of this one in place for its factory.
    pub(crate) fn start_statics(&mut self, node: NodeId) -> Option<StaticsInPlace> {
        if !self.is_native(node) {
            return None;
        }
        let NativeStatics { survivors, has_private, copies } = &mut self.native_statics;
        if !*has_private && self.nodes[node.index()].starts > 1 {
            survivors.extend(watched().filter(|it| it.has_changed()).map(|it| it.name));
        }
        if copies.variables.is_empty() {
            return None;
        }
        // The node may be restarting itself, so its values must leave their place before they are reset.
        let previous = copies.switch_to(node);
        copies.switch_to(NodeId::WORLD);
        copies.for_each(node, |variable, saved| {
            if variable.resets {
                saved.copy_from_slice(variable.first);
            }
        });
        copies.switch_to(node);
        Some(StaticsInPlace { previous })
    }

    /// Makes a task run with the copies of its node, if nodes have any.
    #[inline]
    pub(crate) fn with_statics(&self, node: NodeId, task: Pin<Box<dyn Runnable>>) -> Pin<Box<dyn Runnable>> {
        if self.native_statics.copies.variables.is_empty() {
            task
        } else {
            Box::pin(TaskWithCopies { node, task: Some(task) })
        }
    }
}

struct TaskWithCopies {
    node: NodeId,
    task: Option<Pin<Box<dyn Runnable>>>,
}

impl Future for TaskWithCopies {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        // A node is marked as a linked process only after its first task was spawned.
        if !with_world(|world| world.is_native(self.node)) {
            return self.task().poll(cx);
        }
        CONTEXT.with(statics::restore);
        let _in_place =
            StaticsInPlace { previous: with_world(|it| it.native_statics.copies.switch_to(self.node)) };
        self.task().poll(cx)
    }
}

/// A task that is aborted, or whose node crashes, runs destructors outside of any poll.
impl Drop for TaskWithCopies {
    fn drop(&mut self) {
        let switch = |context: &super::ThreadContext| {
            let mut world = context.world.try_borrow_mut().ok()?;
            // A linked process may be the caller, with its own static variables in place.
            let is_safe =
                self.node.index() < world.nodes.len() && !world.nodes.iter().any(|it| it.observed.is_linked);
            is_safe.then(|| StaticsInPlace { previous: world.native_statics.copies.switch_to(self.node) })
        };
        let _in_place = CONTEXT.try_with(switch);
        self.task = None;
    }
}

impl TaskWithCopies {
    fn task(&mut self) -> Pin<&mut dyn Runnable> {
        self.task.as_mut().expect("only `drop` takes it").as_mut()
    }
}

impl Runnable for TaskWithCopies {
    fn take_output(mut self: Pin<&mut Self>, slot: &mut dyn Any) -> Result<(), JoinError> {
        self.task().take_output(slot)
    }

    fn cancel(mut self: Pin<&mut Self>) -> bool {
        self.task().cancel()
    }

    fn swaps_statics(&self) -> bool {
        self.task.as_ref().is_some_and(|task| task.swaps_statics())
    }
}
