//! What a worker knows about objects: its own, those of others to which it refers, and values that it has computed for others.
//!
//! A worker owns the objects that it creates (*ownership*). It counts the references to them: its own, those in tasks and values
//! that it keeps, and the workers that *borrow* them. An object without a reference is freed. Its task is kept as long as the
//! object, with the arguments (*lineage*), so that a lost value can be computed again.

use std::collections::{BTreeMap, BTreeSet};

use crate::bugs::{Bug, Bugs};
use crate::message::{Borrow, Finished, Location, ObjectId, Task, Value, WorkerId};

/// After so many attempts, some ten seconds, a task is given up. It may need an object to which only the value of an argument refers,
/// and that is lost although its owner lives: then the argument must be computed again, with the function that has created both.
const ATTEMPTS: u64 = 200;

/// What the worker must send.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Lets a worker execute the task of this object.
    Execute(u64),
    /// Tells the owner that this worker no longer refers to an object.
    Return(Borrow),
    /// Tells an executor that a value is no longer needed: the object, and the attempt to compute it.
    Free(WorkerId, ObjectId, u64),
}

/// The object does not exist any more, because its owner has failed or has freed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("an object was lost")]
pub struct Lost;

/// An object of this worker.
#[derive(Debug)]
struct Owned {
    task: Option<Task>,
    attempt: u64,
    state: State,
    /// The number of references of this worker.
    references: u64,
    /// The last message of each borrower: its number, and whether the borrower refers to the object.
    borrowers: BTreeMap<WorkerId, (u64, bool)>,
}

#[derive(Debug)]
enum State {
    /// The task is executed there, or waits for an executor.
    Pending(Option<WorkerId>),
    Here(Value),
    At(WorkerId, Vec<ObjectId>),
    /// The value is lost. It is computed again when a worker asks for it.
    Lost,
    /// The value cannot be computed again, because an argument has no owner any more. Or no task has computed it, and an object
    /// to which it refers has no owner any more.
    Gone,
}

/// An object of another worker.
#[derive(Debug, Default)]
struct Borrowed {
    references: u64,
    /// Whether the owner knows of them.
    is_known: bool,
}

/// The table of a worker.
#[derive(Debug)]
pub struct Table {
    me: WorkerId,
    next: u64,
    owned: BTreeMap<u64, Owned>,
    borrowed: BTreeMap<ObjectId, Borrowed>,
    /// The values that this worker has computed for others, with the number of the attempt.
    computed: BTreeMap<ObjectId, (u64, Value)>,
    failed: BTreeSet<WorkerId>,
    /// The number of the last message to an owner.
    sent: u64,
    effects: Vec<Effect>,
    freed: Vec<ObjectId>,
    bugs: Bugs,
}

impl Table {
    /// Creates an empty table.
    pub fn new(me: WorkerId, bugs: Bugs) -> Table {
        Table {
            me,
            next: 0,
            owned: BTreeMap::new(),
            borrowed: BTreeMap::new(),
            computed: BTreeMap::new(),
            failed: BTreeSet::new(),
            sent: 0,
            effects: Vec::new(),
            freed: Vec::new(),
            bugs,
        }
    }

    /// Returns what must be sent now, once.
    pub fn take_effects(&mut self) -> Vec<Effect> {
        std::mem::take(&mut self.effects)
    }

    /// Returns the objects that were freed, once.
    pub fn take_freed(&mut self) -> Vec<ObjectId> {
        std::mem::take(&mut self.freed)
    }

    /// Returns whether a worker is known to have failed.
    pub fn has_failed(&self, worker: &WorkerId) -> bool {
        self.failed.contains(worker)
    }

    /// Returns the number of entries.
    pub fn size(&self) -> usize {
        self.owned.len() + self.borrowed.len() + self.computed.len()
    }

    /// Returns the workers of whose failure this one must learn.
    pub fn known(&self) -> Vec<WorkerId> {
        let objects = self.borrowed.keys().chain(self.computed.keys());
        let mut known: BTreeSet<&WorkerId> = objects.map(|object| &object.owner).collect();
        for owned in self.owned.values() {
            known.extend(owned.borrowers.keys());
            if let State::Pending(Some(worker)) | State::At(worker, _) = &owned.state {
                known.insert(worker);
            }
        }
        known.into_iter().cloned().collect()
    }

    /// Creates an object with one reference: that of a task, or a value. The table takes over the references in it.
    pub fn create(&mut self, content: Result<Task, Value>) -> ObjectId {
        self.next += 1;
        let (task, state) = match content {
            Ok(task) => {
                self.effects.push(Effect::Execute(self.next));
                (Some(task), State::Pending(None))
            }
            Err(value) => (None, State::Here(value)),
        };
        let owned = Owned { task, attempt: 1, state, references: 1, borrowers: BTreeMap::new() };
        self.owned.insert(self.next, owned);
        ObjectId { owner: self.me.clone(), number: self.next }
    }

    /// Adds a reference. Returns the message for the owner, which must know before the reference is used.
    ///
    /// # Errors
    /// If the object was this worker's, and is freed.
    pub fn refer(&mut self, object: &ObjectId) -> Result<Option<Borrow>, Lost> {
        if object.owner == self.me {
            self.owned.get_mut(&object.number).ok_or(Lost)?.references += 1;
            return Ok(None);
        }
        let borrowed = self.borrowed.entry(object.clone()).or_default();
        borrowed.references += 1;
        Ok(if borrowed.is_known { None } else { Some(self.borrow(object, true)) })
    }

    fn borrow(&mut self, object: &ObjectId, refers: bool) -> Borrow {
        self.sent += 1;
        Borrow { borrower: self.me.clone(), object: object.clone(), number: self.sent, refers }
    }

    /// Notes that the owner knows of the references.
    pub fn confirm(&mut self, object: &ObjectId) {
        if let Some(borrowed) = self.borrowed.get_mut(object) {
            borrowed.is_known = true;
        }
    }

    /// Removes references, and frees what is no longer needed.
    pub fn release(&mut self, objects: Vec<ObjectId>) {
        let mut left = objects;
        while let Some(object) = left.pop() {
            if object.owner == self.me {
                if let Some(owned) = self.owned.get_mut(&object.number) {
                    owned.references -= 1;
                    left.extend(self.free(object.number));
                }
            } else if let Some(borrowed) = self.borrowed.get_mut(&object) {
                borrowed.references -= 1;
                if borrowed.references == 0 {
                    self.borrowed.remove(&object);
                    let message = self.borrow(&object, false);
                    self.effects.push(Effect::Return(message));
                }
            }
        }
    }

    /// Frees an object of this worker if nothing refers to it. Returns the references that it had.
    fn free(&mut self, number: u64) -> Vec<ObjectId> {
        let is_used =
            |owned: &Owned| owned.references > 0 || owned.borrowers.values().any(|(_, refers)| *refers);
        if self.owned.get(&number).is_none_or(is_used) {
            return Vec::new();
        }
        let Some(Owned { task, state, attempt, .. }) = self.owned.remove(&number) else { return Vec::new() };
        self.freed.push(ObjectId { owner: self.me.clone(), number });
        let mut objects: Vec<ObjectId> = task.iter().flat_map(Task::objects).cloned().collect();
        objects.extend(self.forget_value(state, number, attempt));
        objects
    }

    /// Tells the executor that a value is no longer needed, also if it does not exist yet. Returns the references in it.
    fn forget_value(&mut self, state: State, number: u64, attempt: u64) -> Vec<ObjectId> {
        let (executor, objects) = match state {
            State::Here(value) => return value.objects,
            State::At(executor, objects) => (executor, objects),
            State::Pending(Some(executor)) => (executor, Vec::new()),
            State::Pending(None) | State::Lost | State::Gone => return Vec::new(),
        };
        if !self.bugs.has(Bug::KeepsValues) {
            let object = ObjectId { owner: self.me.clone(), number };
            self.effects.push(Effect::Free(executor, object, attempt));
        }
        objects
    }

    /// Returns a task that waits for an executor, and the number of the attempt.
    pub fn waiting(&self, number: u64) -> Option<(Task, u64)> {
        let owned = self.owned.get(&number)?;
        matches!(owned.state, State::Pending(None)).then(|| Some((owned.task.clone()?, owned.attempt)))?
    }

    /// Notes where a task is executed. `None` takes it back.
    pub fn assign(&mut self, number: u64, attempt: u64, executor: Option<WorkerId>) {
        if self.attempt(number) == Some(attempt)
            && let Some(owned) = self.owned.get_mut(&number)
        {
            owned.state = State::Pending(executor);
        }
    }

    /// Returns the number of the attempt in progress, if there is one.
    pub fn attempt(&self, number: u64) -> Option<u64> {
        let owned = self.owned.get(&number)?;
        matches!(owned.state, State::Pending(_)).then_some(owned.attempt)
    }

    /// Returns whether the value of an object is what an executor has computed in this attempt.
    pub fn is_at(&self, number: u64, attempt: u64, executor: &WorkerId) -> bool {
        let owned = self.owned.get(&number).filter(|owned| owned.attempt == attempt);
        owned.is_some_and(|owned| matches!(&owned.state, State::At(place, _) if place == executor))
    }

    /// Accepts the result of a task, and takes over the references in it. Returns `false`, and leaves them to the caller, if the
    /// attempt is not the one in progress.
    pub fn finish(&mut self, number: u64, attempt: u64, executor: WorkerId, result: Finished) -> bool {
        let Some(last) = self.attempt(number) else { return false };
        if last != attempt && !self.bugs.has(Bug::AcceptsOldResults) {
            return false;
        }
        let Some(owned) = self.owned.get_mut(&number) else { return false };
        owned.state = match result {
            Finished::Small(value) => State::Here(value),
            Finished::Large(objects) => State::At(executor, objects),
        };
        if self.bugs.has(Bug::ForgetsTasks) {
            let task = owned.task.take();
            self.release(task.iter().flat_map(Task::objects).cloned().collect());
        }
        true
    }

    /// Begins the next attempt, if this one is in progress. If the owner of an argument has failed, only the function that has
    /// created the task can help: it learns that the object is lost.
    pub fn retry(&mut self, number: u64, attempt: u64) {
        if self.attempt(number) != Some(attempt) {
            return;
        }
        self.lose(number);
        let is_gone = |object: &ObjectId| {
            let owned = if object.owner == self.me { self.owned.get(&object.number) } else { None };
            self.failed.contains(&object.owner)
                || owned.is_some_and(|owned| matches!(owned.state, State::Gone))
        };
        let task = self.owned.get(&number).and_then(|owned| owned.task.as_ref());
        if attempt >= ATTEMPTS || task.is_some_and(|task| task.objects().any(is_gone)) {
            self.give_up(number);
        } else {
            self.locate(number);
        }
    }

    /// Notes that no worker can compute the value of an object again.
    fn give_up(&mut self, number: u64) {
        self.owned.entry(number).and_modify(|owned| owned.state = State::Gone);
    }

    /// Forgets the value of an object, or the attempt to compute it.
    fn lose(&mut self, number: u64) {
        let Some(owned) = self.owned.get_mut(&number) else { return };
        let (state, attempt) = (std::mem::replace(&mut owned.state, State::Lost), owned.attempt);
        let objects = self.forget_value(state, number, attempt);
        self.release(objects);
    }

    /// Returns where the value of an object is. A lost one is computed again.
    pub fn locate(&mut self, number: u64) -> Location {
        let Some(owned) = self.owned.get_mut(&number) else { return Location::Unknown };
        match &owned.state {
            State::Gone => Location::Unknown,
            State::Pending(_) => Location::Pending,
            State::Here(value) => Location::Here(value.clone()),
            State::At(worker, _) => Location::At(worker.clone()),
            State::Lost => {
                if owned.task.is_some() {
                    (owned.attempt, owned.state) = (owned.attempt + 1, State::Pending(None));
                    self.effects.push(Effect::Execute(number));
                }
                Location::Pending
            }
        }
    }

    /// Notes that an executor does not have the value of an object.
    pub fn miss(&mut self, number: u64, executor: &WorkerId) {
        let state = self.owned.get(&number).map(|owned| &owned.state);
        if state.is_some_and(|state| matches!(state, State::At(place, _) if place == executor)) {
            self.lose(number);
        }
    }

    /// Notes whether a worker refers to an object. Returns whether the object exists for this worker.
    pub fn lend(&mut self, Borrow { borrower, object, number, refers }: Borrow) -> bool {
        // A late message of a worker that has failed would keep the object.
        if self.failed.contains(&borrower) {
            return false;
        }
        let owned = if object.owner == self.me { self.owned.get_mut(&object.number) } else { None };
        let Some(owned) = owned else { return false };
        let (last, message) = (owned.borrowers.entry(borrower).or_default(), (number, refers));
        *last = if self.bugs.has(Bug::IgnoresOrder) { message } else { message.max(*last) };
        let objects = self.free(object.number);
        self.release(objects);
        true
    }

    /// Keeps a value that this worker has computed for another one, and takes over its references.
    pub fn keep(&mut self, object: ObjectId, attempt: u64, value: Value) {
        if let Some((_, former)) = self.computed.insert(object, (attempt, value)) {
            self.release(former.objects);
        }
    }

    /// Returns a value that this worker has computed, and the number of the attempt.
    pub fn computed(&self, object: &ObjectId) -> Option<&(u64, Value)> {
        self.computed.get(object)
    }

    /// Forgets a value that this worker has computed in this attempt or an earlier one.
    pub fn forget(&mut self, object: &ObjectId, attempt: u64) {
        if self.computed.get(object).is_some_and(|(computed, _)| *computed <= attempt)
            && let Some((_, value)) = self.computed.remove(object)
        {
            self.release(value.objects);
        }
    }

    /// Notes that a worker has failed: with it the values that it has computed, its objects, and its references.
    pub fn fail(&mut self, worker: &WorkerId) {
        self.failed.insert(worker.clone());
        for number in self.owned.keys().copied().collect::<Vec<_>>() {
            let Some(owned) = self.owned.get_mut(&number) else { continue };
            let refers = |objects: &[ObjectId]| objects.iter().any(|object| object.owner == *worker);
            match &owned.state {
                State::Pending(Some(executor))
                    if executor == worker && !self.bugs.has(Bug::IgnoresFailedExecutors) =>
                {
                    self.lose(number);
                    self.locate(number);
                }
                State::Here(value) if refers(&value.objects) => {
                    let is_computed = owned.task.is_some();
                    self.lose(number);
                    if !is_computed {
                        self.give_up(number);
                    }
                }
                State::At(executor, objects) if executor == worker || refers(objects) => self.lose(number),
                _ => {}
            }
            let owned = self.owned.get_mut(&number).filter(|_| !self.bugs.has(Bug::KeepsFailedBorrowers));
            if owned.is_some_and(|owned| owned.borrowers.remove(worker).is_some()) {
                let objects = self.free(number);
                self.release(objects);
            }
        }
        let of_worker = |object: &&ObjectId| object.owner == *worker;
        for object in self.computed.keys().filter(of_worker).cloned().collect::<Vec<_>>() {
            self.forget(&object, u64::MAX);
        }
    }
}
