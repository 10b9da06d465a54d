//! Clerks of both designs behind one interface, and the history of their operations.

use futures::future::LocalBoxFuture;
use stormglass_checker::models::{kv, versioned_kv};
use stormglass_harness::{History, Stage};

use super::{Clerk, PutError, Versioned, VersionedClerk};

/// A change of a key.
#[derive(Clone, Copy)]
pub(super) enum Change {
    Put,
    Append,
    /// A put at this version.
    At(u64),
}

/// A clerk of any type. A story asks only for the changes that its design has.
pub(super) trait AnyClerk {
    fn get<'a>(&'a mut self, key: &'a str) -> LocalBoxFuture<'a, Option<Versioned>>;
    fn write<'a>(&'a mut self, change: Change, key: &'a str, value: &'a str) -> Writing<'a>;
}

type Writing<'a> = LocalBoxFuture<'a, Result<(), PutError>>;

pub(super) struct Appending<C>(pub(super) C);

impl<C: Clerk> AnyClerk for Appending<C> {
    fn get<'a>(&'a mut self, key: &'a str) -> LocalBoxFuture<'a, Option<Versioned>> {
        Box::pin(async move { Some(Versioned { value: self.0.get(key).await, version: 0 }) })
    }

    fn write<'a>(&'a mut self, change: Change, key: &'a str, value: &'a str) -> Writing<'a> {
        Box::pin(async move {
            match change {
                Change::Put => self.0.put(key, value).await,
                Change::Append => self.0.append(key, value).await,
                Change::At(_) => unreachable!("this clerk has no versions"),
            }
            Ok(())
        })
    }
}

pub(super) struct Versioning<C>(pub(super) C);

impl<C: VersionedClerk> AnyClerk for Versioning<C> {
    fn get<'a>(&'a mut self, key: &'a str) -> LocalBoxFuture<'a, Option<Versioned>> {
        Box::pin(self.0.get(key))
    }

    fn write<'a>(&'a mut self, change: Change, key: &'a str, value: &'a str) -> Writing<'a> {
        let Change::At(version) = change else { unreachable!("this clerk has only versioned puts") };
        Box::pin(self.0.put(key, value, version))
    }
}

/// The history of a run, which is checked when the run is over.
#[derive(Clone)]
pub(super) enum Recording {
    Appends(History<kv::Kv>),
    Versions(History<versioned_kv::VersionedKv>),
}

impl Recording {
    pub(super) fn new(stage: &Stage, versioned: bool) -> Recording {
        if versioned {
            Recording::Versions(stage.history(versioned_kv::VersionedKv))
        } else {
            Recording::Appends(stage.history(kv::Kv::lab()))
        }
    }
}

/// A clerk whose operations are recorded.
pub(super) struct Client {
    pub(super) stage: Stage,
    pub(super) name: String,
    pub(super) clerk: Box<dyn AnyClerk>,
    pub(super) recording: Recording,
    /// The number of values that [`fresh`](Client::fresh) has returned.
    pub(super) values: u64,
}

impl Client {
    /// Returns a value that no other write uses.
    pub(super) fn fresh(&mut self) -> String {
        self.values += 1;
        format!("{}.{},", self.name, self.values)
    }

    /// Returns those of `steps` that take place: all, except in a reduced run.
    pub(super) fn steps<I: IntoIterator>(&self, steps: I) -> impl Iterator<Item = I::Item> + use<I> {
        self.stage.each(&self.name, steps)
    }

    pub(super) fn step_enabled(&self) -> bool {
        self.stage.step_enabled(&self.name)
    }

    /// Reads a key. A missing key is empty and has version 0.
    pub(super) async fn get(&mut self, key: &str) -> Versioned {
        match &self.recording {
            Recording::Appends(history) => {
                let call = history.call(&self.name, kv::Input::Get { key: key.into() });
                let found = self.clerk.get(key).await.unwrap_or_default();
                history.returned(call, kv::Output::Value(Some(found.value.as_str().into())));
                found
            }
            Recording::Versions(history) => {
                let call = history.call(&self.name, versioned_kv::Input::Get { key: key.into() });
                let found = self.clerk.get(key).await;
                let output = found.as_ref().map_or(versioned_kv::Output::NoKey, |found| {
                    versioned_kv::Output::Value { value: found.value.as_str().into(), version: found.version }
                });
                history.returned(call, output);
                found.unwrap_or_default()
            }
        }
    }

    pub(super) async fn put(&mut self, key: &str, value: &str) {
        self.write_once(Change::Put, kv::Input::Put { key: key.into(), value: value.into() }, key, value)
            .await;
    }

    pub(super) async fn append(&mut self, key: &str, value: &str) {
        let input = kv::Input::Append { key: key.into(), value: value.into() };
        self.write_once(Change::Append, input, key, value).await;
    }

    async fn write_once(&mut self, change: Change, input: kv::Input, key: &str, value: &str) {
        let Recording::Appends(history) = &self.recording else { unreachable!("only versioned puts") };
        let call = history.call(&self.name, input);
        _ = self.clerk.write(change, key, value).await;
        history.returned(call, kv::Output::Done);
    }

    pub(super) async fn put_at(&mut self, key: &str, value: &str, version: u64) -> Result<(), PutError> {
        let Recording::Versions(history) = &self.recording else { unreachable!("no versions") };
        let input = versioned_kv::Input::Put { key: key.into(), value: value.into(), version };
        let call = history.call(&self.name, input);
        let result = self.clerk.write(Change::At(version), key, value).await;
        let output = match result {
            Ok(()) => versioned_kv::Output::Ok,
            Err(PutError::NoKey) => versioned_kv::Output::NoKey,
            Err(PutError::Version) => versioned_kv::Output::Version,
            Err(PutError::Maybe) => {
                self.stage.sometimes("a put ended as maybe");
                versioned_kv::Output::Maybe
            }
        };
        history.returned(call, output);
        result
    }

    /// The labs' `PutAtLeastOnce`, or a put. If no other client writes the key, it has this value afterwards.
    pub(super) async fn set(&mut self, key: &str, value: &str) {
        if let Recording::Appends(_) = self.recording {
            return self.put(key, value).await;
        }
        loop {
            let version = self.get(key).await.version;
            if let Ok(()) | Err(PutError::Maybe) = self.put_at(key, value, version).await {
                return;
            }
        }
    }

    /// Checks that the key has this value.
    pub(super) async fn check(&mut self, key: &str, value: &str) {
        let found = self.get(key).await.value;
        self.stage.claim(found == value, "a get returns the value of the last put", || {
            format!("{key} was set to {value:?}, but a get returned {found:?}")
        });
    }
}
