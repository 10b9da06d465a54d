//! What a worker sends: the orders of its table, and its tasks, for which it finds executors.

use std::rc::Rc;
use std::time::Duration;

use stormglass_sim::net::rpc::{self, Request};
use stormglass_sim::rand::below;
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;

use crate::message::{Execute, Free, ObjectId, WorkerId};
use crate::protocol::table::Effect;
use crate::worker::{PAUSE, REPLY, WAIT, Worker};

impl Worker {
    /// Sends what the changes of the table ask for.
    pub(super) async fn carry_out(self: &Rc<Self>) {
        loop {
            self.has_effects.notified().await;
            for effect in self.effects.take() {
                let worker = self.clone();
                drop(spawn(async move {
                    match effect {
                        Effect::Execute(number) => worker.submit(number).await,
                        Effect::Return(message) => {
                            worker.send(&message.object.owner, &message).await;
                        }
                        Effect::Free(executor, object, attempt) => {
                            worker.send(&executor, &Free { object, attempt }).await;
                        }
                    }
                }));
            }
        }
    }

    /// Sends a request until it is answered; returns `None` if the other worker has failed.
    pub(super) async fn send<R: Request>(&self, to: &WorkerId, request: &R) -> Option<R::Reply> {
        self.send_while(to, request, || true).await
    }

    /// Sends a request until it is answered; returns `None` if the other worker has failed, or if the request is not needed any
    /// more.
    async fn send_while<R: Request>(
        &self,
        to: &WorkerId,
        request: &R,
        is_needed: impl Fn() -> bool,
    ) -> Option<R::Reply> {
        let mut awaited = None;
        while !self.has_failed(to) && is_needed() {
            if let Ok(reply) = rpc::call(&*to.address, request, REPLY + WAIT).await {
                return Some(reply);
            }
            awaited.get_or_insert_with(|| {
                let worker = Rc::new(to.clone());
                self.awaited.borrow_mut().push(Rc::downgrade(&worker));
                worker
            });
            sleep(PAUSE).await;
        }
        None
    }

    /// Finds an executor for a task.
    async fn submit(&self, number: u64) {
        loop {
            let Some((task, attempt)) = self.table.borrow().waiting(number) else { return };
            let executor = {
                let executors = self.executors.borrow();
                let index = below(executors.len().max(1) as u64) as usize;
                executors.get(index).filter(|worker| !self.has_failed(worker)).cloned()
            };
            if let Some(executor) = executor {
                self.change(|table| table.assign(number, attempt, Some(executor.clone())));
                let object = ObjectId { owner: self.id.clone(), number };
                let request = Execute { executor: executor.clone(), object, attempt, task };
                // The result may arrive although the reply is lost. An executor that has ended the task would begin it again.
                let is_pending = || self.table.borrow().attempt(number) == Some(attempt);
                // After a failure of the executor, the next attempt has begun.
                if self.send_while(&executor, &request, is_pending).await != Some(false) {
                    return;
                }
                self.change(|table| table.assign(number, attempt, None));
            }
            sleep(Duration::from_millis(5 + below(10))).await;
        }
    }
}
