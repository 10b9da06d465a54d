//! What a client remembers, on its disk, for its operations and for its talks with other users.

use std::cell::RefCell;
use std::fmt;
use std::rc::Rc;

use stormglass_base::storage::journal::{self, Journal};
use stormglass_base::storage::log::Place;
use stormglass_sim::task::JoinSet;

use crate::client::{Config, Error};
use crate::message::{Signed, Structure};
use crate::protocol::{Alarm, User, UserRecord};
use crate::spec::{Observation, Probe};

/// The state of a user with its log. Clones share it.
#[derive(Clone)]
pub(super) struct Memory {
    pub(super) user: Rc<RefCell<User>>,
    journal: Journal<UserRecord>,
    /// Why the log failed.
    failure: Rc<RefCell<String>>,
    id: u32,
    probe: Probe,
}

impl Memory {
    /// Reads the log. One of the tasks writes it.
    pub(super) async fn open(config: &Config, tasks: &mut JoinSet<()>) -> Result<Memory, Error> {
        let user = User::new(config.user, config.key.clone(), config.settings.clone());
        let (user, failure) = (Rc::new(RefCell::new(user)), Rc::new(RefCell::new(String::new())));
        let place = Place::new(&config.directory, config.compact_after);
        let opened = journal::open(place, &user).await;
        let (journal, writer) = opened.map_err(|error| Error::Log(error.to_string()))?;
        let reason = failure.clone();
        tasks.spawn(async move {
            let Err(error) = writer.run().await;
            *reason.borrow_mut() = error.to_string();
        });
        Ok(Memory { user, journal, failure, id: config.user, probe: config.probe.clone() })
    }

    /// Writes records at once. The returned future waits until these and all earlier ones are durable.
    pub(super) fn force(&self, records: Vec<UserRecord>) -> impl Future<Output = Result<(), Error>> + use<> {
        let (durable, failure) = (self.journal.force(records), self.failure.clone());
        async move { durable.await.ok_or_else(|| Error::Log(failure.borrow().clone())) }
    }

    /// Fails if the server has lied to this user.
    pub(super) fn trust(&self) -> Result<(), Error> {
        self.user.borrow().alarm().map_or(Ok(()), |alarm| Err(alarm.clone().into()))
    }

    /// Remembers that the server lies. Returns the error to report.
    pub(super) async fn raise(&self, alarm: Alarm) -> Error {
        let record = self.user.borrow_mut().raise(alarm.clone());
        if let Err(failed) = self.force(vec![record]).await {
            return failed;
        }
        self.probe.observe(|| Observation::Alarm(self.id, alarm.clone()));
        alarm.into()
    }

    /// Returns the last structure that the user has signed. It need not be durable yet: after a crash the user ends the same operation, and
    /// signs the same.
    pub(super) fn last(&self) -> Option<Signed<Structure>> {
        self.user.borrow().last().cloned()
    }

    /// Compares what another user shows with what this one knows.
    pub(super) async fn hear(&self, shown: Signed<Structure>) {
        let version = shown.value.version.clone();
        let heard = self.user.borrow_mut().hear(shown);
        match heard {
            Ok(true) => self.probe.observe(|| Observation::Heard(self.id, version)),
            Ok(false) => {}
            Err(alarm) => _ = self.raise(alarm).await,
        }
    }
}

impl fmt::Debug for Memory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.user.borrow().fmt(f)
    }
}
