//! A client's calls: a request, and the reply of the form that it asks for.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use serde_json::Value;
use stormglass_sim::NodeId;
use stormglass_sim::sync::oneshot;
use stormglass_sim::time::timeout;

use super::journal::ANSWERS;
use super::message::{Message, quoted};
use super::network::Network;

/// The codes of errors that say that the request has had no effect.
const DEFINITE: [i64; 9] = [1, 10, 11, 12, 14, 20, 21, 22, 30];

/// The field that a reply must have, besides its type.
#[derive(Clone, Copy)]
pub(super) struct Field {
    pub(super) name: &'static str,
    /// Its form in words.
    pub(super) form: &'static str,
    pub(super) fits: fn(&Value) -> bool,
}

impl Field {
    pub(super) const fn any(name: &'static str) -> Field {
        Field { name, form: "any value", fits: |_| true }
    }
}

/// Why a call has no result.
#[derive(Clone, Debug)]
pub(super) enum Failure {
    Timeout,
    Error { code: i64, text: String },
}

impl Failure {
    pub(super) fn is_definite(&self) -> bool {
        matches!(self, Failure::Error { code, .. } if DEFINITE.contains(code))
    }

    /// Returns whether the key is missing, exists already, or has another value than a compare-and-set expects.
    pub(super) fn is_about_data(&self) -> bool {
        matches!(self, Failure::Error { code: 20..=22, .. })
    }

    pub(super) fn text(&self) -> String {
        match self {
            Failure::Timeout => "timeout".into(),
            Failure::Error { code, text } => format!("error {code} {text}").trim_end().to_owned(),
        }
    }
}

/// A client on a node of its own. Clones are the same client.
#[derive(Clone)]
pub(super) struct Client {
    pub(super) number: u64,
    pub(super) node: NodeId,
    pub(super) network: Network,
    calls: Rc<Calls>,
}

#[derive(Default)]
struct Calls {
    last_id: Cell<u64>,
    waiting: RefCell<BTreeMap<u64, oneshot::Sender<Message>>>,
    /// The last message that answered no request, which may explain a timeout.
    stray: RefCell<Option<Message>>,
}

impl Client {
    pub(super) fn start(network: &Network, number: u64) -> Client {
        let calls = Rc::new(Calls::default());
        let (receiving, answered, name) = (network.clone(), calls.clone(), format!("c{number}"));
        let node = network.world.node(&name, move || {
            let (network, calls) = (receiving.clone(), answered.clone());
            async move { network.receive(|reply| calls.deliver(reply)).await }
        });
        network.join(&name, node);
        Client { number, node, network: network.clone(), calls }
    }

    /// Describes the last message to this client that answered none of its requests.
    pub(super) fn stray(&self) -> Option<String> {
        let Message { src, line, .. } = self.calls.stray.borrow().clone()?;
        Some(format!(
            "{src} printed: {}\nexpected \"in_reply_to\" in its body, with the request's \"msg_id\"",
            quoted(&line)
        ))
    }

    /// Sends a request, and returns the body of the reply. A reply of another form ends the run. It must be called on the
    /// client's node.
    pub(super) async fn call(
        &self,
        node: &str,
        mut body: Value,
        field: Option<Field>,
        within: Duration,
    ) -> Result<Message, Failure> {
        let id = self.calls.last_id.get() + 1;
        self.calls.last_id.set(id);
        body["msg_id"] = id.into();
        let request = Message::new(&format!("c{}", self.number), node, body);
        let (sender, reply) = oneshot::channel();
        self.calls.waiting.borrow_mut().insert(id, sender);
        self.network.send(request.clone());
        let reply = timeout(within, reply).await;
        self.calls.waiting.borrow_mut().remove(&id);
        let Ok(Ok(reply)) = reply else { return Err(Failure::Timeout) };
        if let ("error", Some(code)) = (reply.kind(), reply.body["code"].as_i64()) {
            return Err(Failure::Error {
                code,
                text: reply.body["text"].as_str().unwrap_or_default().to_owned(),
            });
        }
        match check(request.kind(), &reply, field) {
            Ok(()) => Ok(reply),
            Err(expected) => self.reject(&request.body, &reply, &expected).await,
        }
    }

    /// Ends the run because of a wrong reply.
    pub(super) async fn reject<T>(&self, request: &Value, reply: &Message, expected: &str) -> T {
        let (request, line) = (quoted(&request.to_string()), quoted(&reply.line));
        self.network.breach(
            ANSWERS,
            format!(
                "{} has sent a reply of the wrong form\nit was sent: {request}\nit printed: {line}\n{}",
                reply.src,
                quoted(expected)
            ),
        );
        pending().await
    }
}

impl Calls {
    fn deliver(&self, reply: Message) {
        match reply.body["in_reply_to"].as_u64().filter(|id| (1..=self.last_id.get()).contains(id)) {
            // The caller may have given up.
            Some(id) => _ = self.waiting.borrow_mut().remove(&id).map(|caller| caller.send(reply)),
            None => _ = self.stray.replace(Some(reply)),
        }
    }
}

fn check(request: &str, reply: &Message, field: Option<Field>) -> Result<(), String> {
    if reply.kind().strip_suffix("_ok") != Some(request) {
        return Err(format!("expected the type \"{request}_ok\", or \"error\" with an integer as \"code\""));
    }
    if let Some(Field { name, form, fits }) = field
        && !reply.body.get(name).is_some_and(fits)
    {
        return Err(format!("expected \"{name}\" with {form}"));
    }
    // Maelstrom has no schema for this reply, and looks only at its type.
    if request == "init" {
        return Ok(());
    }
    let is_known = |key: &str| {
        matches!(key, "type" | "msg_id" | "in_reply_to") || field.is_some_and(|field| field.name == key)
    };
    match reply.body.as_object().into_iter().flat_map(|body| body.keys()).find(|key| !is_known(key)) {
        Some(key) => Err(format!("expected no {key:?} in \"{request}_ok\": Maelstrom rejects other fields")),
        None => Ok(()),
    }
}
