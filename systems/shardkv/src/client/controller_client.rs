//! The client of the replicated controller.

use std::collections::BTreeMap;

use stormglass_base::retry::{Retry, Tries};
use stormglass_base::rsm::{CallOutcome, Client, Reply};
use stormglass_sim::net::rpc::{self, Request};
use stormglass_sim::rand::random_u64;

use super::Unanswered;
use crate::message::{
    ChangeConfig, Config, ConfigChange, Gid, Identify, Identity, InvalidChange, Num, Query, RequestId, Shard,
};

/// The reason why a request to the controller has no result.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ControllerError {
    /// The change is not possible in the current configuration.
    #[error("{0}")]
    Refused(#[from] InvalidChange),
    /// Not executed: no server of the controller accepted the request in time.
    #[error("not executed: no server of the controller accepted the request in time")]
    NotDone,
    /// No answer in time. The change may have been made, or may be later.
    #[error("unknown: the controller did not answer in time; the change may have been made, or may be later")]
    Unknown,
}

/// Returns the identity of the server at this address, "name:port", or `None` on timeout.
pub async fn identify(server: &str, retry: Retry) -> Option<Identity> {
    let mut tries = Tries::start(retry);
    loop {
        if let Ok(found) = rpc::call(server, &Identify, tries.reply()).await {
            return Some(found);
        }
        if !tries.pause().await || tries.are_over() {
            return None;
        }
    }
}

/// A client of the replicated controller. It has one request in progress at a time, and each request is
/// executed once.
#[derive(Debug)]
pub struct ControllerClient {
    servers: Client,
    retry: Retry,
    last: RequestId,
}

impl ControllerClient {
    /// Creates a client of the controller with servers at these addresses.
    pub fn new(servers: Vec<String>, retry: Retry) -> Self {
        ControllerClient {
            servers: Client::new(servers),
            retry,
            last: RequestId { clerk: random_u64(), number: 0 },
        }
    }

    /// Adds groups. Returns the number of the configuration that has them.
    ///
    /// # Errors
    /// See [`ControllerError`].
    pub async fn join(&mut self, groups: BTreeMap<Gid, Vec<String>>) -> Result<Num, ControllerError> {
        self.change(ConfigChange::Join(groups)).await
    }

    /// Removes groups. Returns the number of the configuration without them.
    ///
    /// # Errors
    /// See [`ControllerError`].
    pub async fn leave(&mut self, groups: Vec<Gid>) -> Result<Num, ControllerError> {
        self.change(ConfigChange::Leave(groups)).await
    }

    /// Assigns a shard to a group until the next join or leave.
    ///
    /// # Errors
    /// See [`ControllerError`].
    pub async fn move_shard(&mut self, shard: Shard, gid: Gid) -> Result<Num, ControllerError> {
        self.change(ConfigChange::Move(shard, gid)).await
    }

    /// Returns the configuration with this number, or the latest one if `num` is `None` or does not exist
    /// yet.
    ///
    /// # Errors
    /// Returns [`Unanswered`] on timeout.
    pub async fn query(&mut self, num: Option<Num>) -> Result<Config, Unanswered> {
        self.call(&Query { num }).await.map_err(|_| Unanswered)
    }

    /// Requests any change of the configuration. Returns the number of the new configuration.
    ///
    /// # Errors
    /// See [`ControllerError`].
    pub async fn change(&mut self, rule: ConfigChange) -> Result<Num, ControllerError> {
        self.last.number += 1;
        let request = ChangeConfig { rule, by: self.last };
        Ok(self.call(&request).await??)
    }

    /// Returns the identity of the last request.
    pub fn last(&self) -> RequestId {
        self.last
    }

    async fn call<T, R: Request<Reply = Reply<T>>>(&mut self, request: &R) -> Result<T, ControllerError> {
        let mut tries = Tries::start(self.retry);
        let mut timeout_error = ControllerError::NotDone;
        loop {
            match self.servers.call(request, tries.reply()).await {
                CallOutcome::Done(answer) => return Ok(answer),
                CallOutcome::Silence => timeout_error = ControllerError::Unknown,
                CallOutcome::Refused => {}
            }
            if !tries.pause().await || tries.are_over() {
                return Err(timeout_error);
            }
        }
    }
}
