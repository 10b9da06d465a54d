//! The methods with which a Rust cluster test declares actions, such as a compaction, and changes of members, for the
//! storm to start. They concern the *first group*: the servers that the test has added first, and that clients talk to.

use std::rc::Rc;

use stormglass_sim::NodeId;

use super::caller::{CallTask, OnServer, on_server};
use super::engine::{Action, ActionEnd, MemberChange, MembershipHooks, PerformAction};
use super::{Cluster, Membership, OpError};
use crate::Weather;
use crate::weather::Kind;

/// A change of members, with the number of the server that it concerns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// The cluster is to remove this member.
    Leave(u64),
    /// The cluster is to add this server.
    Join(u64),
}

#[derive(Default)]
pub(super) struct Administration {
    actions: Vec<NamedAction>,
    members: Option<MemberChanges>,
    limit: Option<usize>,
}

struct NamedAction {
    name: String,
    function: OnServer<()>,
}

struct MemberChanges {
    rules: Membership,
    /// Returns the user's function for one change, which then only needs the number of the server to ask.
    change: Rc<dyn Fn(Change) -> OnServer<()>>,
}

impl<A> Cluster<A> {
    /// Sets how many actions may run at once. The default is 1. At most one of them is a change of members.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # async fn test(cluster: Cluster) {
    /// let cluster = cluster.max_actions(2);
    /// # }
    /// ```
    pub fn max_actions(mut self, count: usize) -> Self {
        self.administration.limit = Some(count);
        self
    }

    pub(super) fn with_action(
        mut self,
        name: &str,
        action: impl AsyncFn(u64) -> Result<(), OpError> + 'static,
    ) -> Self {
        self.administration.actions.push(NamedAction { name: name.to_owned(), function: on_server(action) });
        self
    }

    pub(super) fn with_membership(
        mut self,
        rules: Membership,
        change: impl AsyncFn(u64, Change) -> Result<(), OpError> + 'static,
    ) -> Self {
        let function = Rc::new(change);
        let change = Rc::new(move |change| {
            let function = function.clone();
            on_server(async move |server| function(server, change).await)
        });
        self.administration.members = Some(MemberChanges { rules, change });
        self
    }
}

impl Cluster {
    /// Adds work that an operator may start at any time, such as a compaction. Each seed draws its rate, and faults
    /// strike during it. `action` gets the number of a server of the first group. If it returns [`OpError::Refused`],
    /// the other servers are asked.
    ///
    /// It may fail, as long as it succeeds in some run. After three seconds, or the [`timeout`](Cluster::timeout) if
    /// that is longer, it is cancelled. It is then repeated after the storm, and must end. If it can be repeated
    /// without faults, it must also succeed after them.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # async fn test(cluster: Cluster) {
    /// # async fn ask(server: u64, request: &str) -> std::io::Result<String> { Ok(String::new()) }
    /// let cluster = cluster.action("compact", async |server| Ok(ask(server, "COMPACT").await.map(drop)?));
    /// # }
    /// ```
    pub fn action(self, name: &str, action: impl AsyncFn(u64) -> Result<(), OpError> + 'static) -> Self {
        self.with_action(name, action)
    }

    /// Lets the servers of the first group leave and join during the storm. `change` asks the member with the given
    /// number.
    ///
    /// It is repeated on one member after the other. It must return `Ok` only when the change is committed, and also if
    /// an earlier attempt has already made it. The servers that have left join again after the storm.
    ///
    /// ```
    /// # use stormglass_runner::cluster::*;
    /// # async fn test(cluster: Cluster) {
    /// # async fn ask(server: u64, request: &str) -> std::io::Result<String> { Ok(String::new()) }
    /// let cluster = cluster.membership(Membership::default(), async |server, change| {
    ///     match change {
    ///         Change::Leave(member) => ask(server, &format!("REMOVE n{member}")).await?,
    ///         Change::Join(member) => ask(server, &format!("ADD n{member}")).await?,
    ///     };
    ///     Ok(())
    /// });
    /// # }
    /// ```
    pub fn membership(
        self,
        rules: Membership,
        change: impl AsyncFn(u64, Change) -> Result<(), OpError> + 'static,
    ) -> Self {
        self.with_membership(rules, change)
    }

    /// Registers the actions and changes of members. Returns the weather, with the kinds of faults that start them.
    pub(super) fn declare_actions(&self, servers: &[NodeId]) -> Result<Weather, String> {
        let Administration { actions, members, limit } = &self.administration;
        let (faults, mut weather) = (&self.stage.context().faults, self.weather);
        match *limit {
            Some(0) => return Err("`max_actions` must be at least 1".into()),
            Some(limit) => faults.set_max_actions(limit),
            None => {}
        }
        faults.raise_action_timeout(self.pace.timeout);
        for (index, NamedAction { name, function }) in actions.iter().enumerate() {
            // Changes of members are actions too, so their names are taken.
            let is_reserved = members.is_some() && MemberChange::named(name).is_some();
            if is_reserved || actions[..index].iter().any(|earlier| earlier.name == *name) {
                return Err(format!("two actions are called {name:?}"));
            }
            let perform = perform(function.clone(), servers.into());
            faults.add_action(name, Action::new(servers.into(), perform));
            weather = weather.with(Kind::Commands);
        }
        let Some(MemberChanges { rules, change }) = members else { return Ok(weather) };
        if servers.len() < 2 || rules.spares >= servers.len() {
            return Err("`membership` needs at least two servers, and not all can be spares".into());
        }
        let (change, all) = (change.clone(), servers.to_vec());
        let request = Rc::new(move |direction, server| {
            let wanted = match direction {
                MemberChange::Leave => Change::Leave(number(&all, server)),
                MemberChange::Join => Change::Join(number(&all, server)),
            };
            perform(change(wanted), all.clone())
        });
        // A Rust server needs no preparation before it starts as a new member.
        faults.set_membership(*rules, servers, MembershipHooks { request, prepare: Rc::new(|_server| ()) });
        Ok(weather.with(Kind::Membership))
    }
}

/// Returns the number, from 1, by which the user's functions know a server.
fn number(servers: &[NodeId], server: NodeId) -> u64 {
    1 + servers.iter().position(|other| *other == server).expect("only the first group has actions") as u64
}

/// Wraps the user's function as an action, which runs on a task of its own until its timeout.
fn perform(function: OnServer<()>, servers: Vec<NodeId>) -> PerformAction {
    Rc::new(move |server, limit| {
        let attempt = function(number(&servers, server));
        Box::pin(async move {
            match CallTask::default().within(limit, attempt).await {
                Some(Ok(())) => ActionEnd::Done,
                Some(Err(OpError::Refused)) => ActionEnd::Refused,
                Some(Err(OpError::Unknown)) => ActionEnd::Uncertain,
                Some(Err(OpError::Other(why))) => ActionEnd::Failed(format!("failed: {why}")),
                None => ActionEnd::TimedOut,
            }
        })
    })
}
