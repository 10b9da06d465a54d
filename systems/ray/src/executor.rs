//! How a worker executes tasks, gets values, and accepts the results of others.

use std::rc::Rc;

use bytes::Bytes;
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;

use crate::bugs::Bug;
use crate::message::{
    Argument, Execute, Fetch, Finish, Finished, Locate, Location, ObjectId, ReportMissing, Task, Value,
    WorkerId,
};
use crate::object::{Content, Context, Lost, Object};
use crate::spec::Observation;
use crate::worker::{PAUSE, Worker};

/// Adds to the number of tasks that do not wait, until it is dropped.
struct Counted(Rc<Worker>, isize);

impl Counted {
    fn new(worker: &Rc<Worker>, change: isize) -> Counted {
        worker.count(change);
        Counted(worker.clone(), change)
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.count(-self.1);
    }
}

impl Worker {
    /// Begins a task, unless the worker has enough to do. Returns whether it executes the task, or has done so.
    pub(super) fn execute(self: Rc<Self>, request: Execute) -> bool {
        let Execute { executor, object, attempt, task } = request;
        if executor != self.id {
            return false;
        }
        self.hear_of(&object.owner);
        let begun = self.tasks.borrow().get(&object).map(|(attempt, _)| *attempt);
        let computed = self.table.borrow().computed(&object).map(|(attempt, _)| *attempt);
        if begun.max(computed).is_some_and(|last| last >= attempt) {
            return true;
        }
        let (running, slots) = (self.running.get(), self.config.slots as isize);
        if running >= slots {
            return false;
        }
        self.config.probe.observe(|| Observation::Began { object: object.clone(), running, slots });
        let (key, worker, running) = (object.clone(), self.clone(), Counted::new(&self, 1));
        let performed = async move { worker.perform(object, attempt, task, running).await };
        self.tasks.borrow_mut().insert(key, (attempt, spawn(performed)));
        true
    }

    /// Executes a task, and reports its end until the owner knows it.
    async fn perform(self: Rc<Self>, object: ObjectId, attempt: u64, task: Task, running: Counted) {
        let result = self.evaluate(task).await.ok();
        drop(running);
        let result = result.map(|content| {
            let value = content.into_value();
            let is_small = value.data.len() <= self.config.small && !self.config.bugs.has(Bug::SendsNoValues);
            let finished = if is_small {
                Finished::Small(value.clone())
            } else {
                Finished::Large(value.objects.clone())
            };
            self.change(|table| table.keep(object.clone(), attempt, value));
            finished
        });
        let request = Finish { executor: self.id.clone(), object, attempt, result };
        let keeps = self.send(&request.object.owner, &request).await;
        if keeps != Some(true) {
            self.change(|table| table.forget(&request.object, attempt));
        }
        let mut tasks = self.tasks.borrow_mut();
        if tasks.get(&request.object).is_some_and(|(last, _)| *last == attempt) {
            tasks.remove(&request.object);
        }
        drop(tasks);
        self.observe_size();
    }

    async fn evaluate(self: &Rc<Self>, Task { function, arguments }: Task) -> Result<Content, Lost> {
        let mut contents = Vec::new();
        for argument in arguments {
            contents.push(match argument {
                Argument::Data(data) => Content::data(data),
                Argument::Value(id) => self.acquire(&id, true).await?.get().await?,
                Argument::Reference(id) => {
                    Content { data: Bytes::new(), objects: vec![self.acquire(&id, true).await?] }
                }
            });
        }
        self.config.functions.call(Context(self.clone()), function, contents).await
    }

    /// Returns a reference to an object, after its owner knows of it. Until then another worker must have one.
    async fn acquire(self: &Rc<Self>, id: &ObjectId, tells_owner: bool) -> Result<Object, Lost> {
        let message = self.change(|table| table.refer(id))?;
        let object = Object::counted(self, id.clone());
        if let Some(message) = message.filter(|_| tells_owner) {
            if self.config.bugs.has(Bug::BorrowsLate) {
                let worker = self.clone();
                drop(spawn(async move {
                    sleep(PAUSE).await;
                    worker.send(&message.object.owner, &message).await
                }));
            } else if self.send(&id.owner, &message).await != Some(true) {
                return Err(Lost);
            }
        }
        self.change(|table| table.confirm(id));
        if id.owner != self.id {
            self.config.probe.observe(|| Observation::refers(&self.id, id, true));
        }
        Ok(object)
    }

    /// Accepts the result of a task. Returns whether the executor must keep the value.
    pub(super) async fn finish(self: Rc<Self>, request: Finish) -> bool {
        let Finish { executor, object, attempt, result } = request;
        let (number, last) = (object.number, self.table.borrow().attempt(object.number));
        if object.owner != self.id {
            return false;
        }
        let Some(last) = last.filter(|last| *last == attempt || self.config.bugs.has(Bug::AcceptsOldResults))
        else {
            // The message may be a repeated one.
            return self.table.borrow().is_at(number, attempt, &executor);
        };
        let mut references = Vec::new();
        for id in result.iter().flat_map(Finished::objects) {
            references.push(self.acquire(id, !self.config.bugs.has(Bug::ForgetsNested)).await);
        }
        let references: Result<Vec<Object>, Lost> = references.into_iter().collect();
        let (Some(finished), Ok(references)) = (result, references) else {
            // The control store may not know yet who has failed.
            sleep(PAUSE).await;
            self.change(|table| table.retry(number, attempt));
            self.changed.notify_waiters();
            return false;
        };
        let is_large = matches!(finished, Finished::Large(_));
        let is_accepted = self.change(|table| table.finish(number, attempt, executor.clone(), finished));
        if is_accepted {
            self.config.probe.observe(|| Observation::Finished { object, attempt, last });
            references.into_iter().for_each(|reference| drop(reference.into_id()));
            self.changed.notify_waiters();
        }
        // Another copy of this message may have been accepted meanwhile.
        if is_accepted { is_large } else { self.table.borrow().is_at(number, attempt, &executor) }
    }

    /// Waits for the value of an object to which this worker refers.
    pub(super) async fn get(self: &Rc<Self>, id: &ObjectId) -> Result<Content, Lost> {
        let value = {
            let _waiting = (!self.config.bugs.has(Bug::WaitingTasksCount)).then(|| Counted::new(self, -1));
            self.fetch(id).await?
        };
        self.config.probe.observe(|| Observation::Got { object: id.clone(), data: value.data.clone() });
        let mut objects = Vec::new();
        for id in &value.objects {
            objects.push(self.acquire(id, true).await?);
        }
        Ok(Content { data: value.data, objects })
    }

    async fn fetch(&self, id: &ObjectId) -> Result<Value, Lost> {
        let waits = self.config.bugs.has(Bug::WaitsForFailedOwners);
        loop {
            let location = if id.owner == self.id {
                if self.has_failed(&self.id) {
                    return Err(Lost);
                }
                self.locate(id).await
            } else {
                match self.send(&id.owner, &Locate { object: id.clone() }).await {
                    Some(location) => location,
                    None => Location::Unknown,
                }
            };
            match location {
                // The owner has waited already.
                Location::Pending => {}
                Location::Unknown if waits => sleep(PAUSE).await,
                Location::Unknown => return Err(Lost),
                Location::Here(value) => return Ok(value),
                Location::At(executor) => {
                    let found = if executor == self.id {
                        self.table.borrow().computed(id).map(|(_, value)| value.clone())
                    } else {
                        self.send(&executor, &Fetch { object: id.clone() }).await.flatten()
                    };
                    if let Some(value) = found {
                        return Ok(value);
                    }
                    self.report_missing(id, executor).await;
                }
            }
        }
    }

    async fn report_missing(&self, id: &ObjectId, executor: WorkerId) {
        if id.owner == self.id {
            self.miss(id, &executor);
        } else {
            self.send(&id.owner, &ReportMissing { executor, object: id.clone() }).await;
        }
    }
}
