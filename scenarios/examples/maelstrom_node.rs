//! A node for each workload of `stormglass maelstrom test`. Its arguments are the workload and, for a version with a typical
//! mistake, the word `mistake`.
//!
//! | workload | how it works | the mistake |
//! | --- | --- | --- |
//! | `echo` | returns the payload | keeps the first payload |
//! | `unique-ids` | its name and a counter | only the counter |
//! | `broadcast`, `g-set` | sends its set to all, repeatedly | sends each element once |
//! | `g-counter`, `pn-counter` | the same, with a set of numbered deltas | numbers of different nodes collide |
//! | `lin-kv` | passes requests to the service `lin-kv` | uses `seq-kv` |
//! | `txn-…`, `kafka` | the whole state is one value in `lin-kv`, replaced by `cas` | replaces it by `write` |

use std::collections::BTreeMap;
use std::io::{BufRead, stdin};
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use serde_json::{Value, json};

/// What a node does with the answer of a service.
enum Waiting {
    /// Passes it on to the client.
    Relay,
    /// Executes the request on the state that it has read.
    Execute,
    /// Sends this reply if the new state was stored.
    Confirm(Value),
}

#[derive(Default)]
struct Node {
    workload: String,
    is_mistaken: bool,
    name: Value,
    peers: Vec<Value>,
    counter: u64,
    first_echo: Option<Value>,
    /// Elements or deltas, by their identity.
    set: BTreeMap<String, Value>,
    /// Client requests that wait for a service's reply, by the `msg_id` of this node's request to that service.
    waiting: BTreeMap<u64, (Value, Waiting)>,
}

pub(crate) fn main() {
    let words: Vec<String> = std::env::args().skip(1).collect();
    let workload = words.first().expect("the first argument is the workload").clone();
    let mut node =
        Node { workload, is_mistaken: words.iter().any(|word| word == "mistake"), ..Node::default() };
    if !node.has_set() {
        return stdin().lock().lines().map_while(Result::ok).for_each(|line| node.handle(&line));
    }
    let (lines, events) = mpsc::channel();
    let ticks = lines.clone();
    thread::scope(|scope| {
        scope.spawn(move || {
            stdin().lock().lines().map_while(Result::ok).for_each(|line| _ = lines.send(Some(line)));
            std::process::exit(0)
        });
        scope.spawn(move || {
            while ticks.send(None).is_ok() {
                thread::park_timeout(Duration::from_millis(500));
            }
        });
        for event in events {
            match event {
                Some(line) => node.handle(&line),
                None if node.sends_once() => {}
                None => node.gossip(&json!(node.set)),
            }
        }
    });
}

impl Node {
    fn has_set(&self) -> bool {
        self.is_counter() || matches!(&*self.workload, "broadcast" | "g-set")
    }

    fn is_counter(&self) -> bool {
        self.workload.ends_with("counter")
    }

    fn sends_once(&self) -> bool {
        self.is_mistaken && !self.is_counter()
    }

    fn send(&self, dest: &Value, body: &Value) {
        println!("{}", json!({"src": self.name, "dest": dest, "body": body}));
    }

    fn reply(&self, request: &Value, mut body: Value) {
        if body["type"].is_null() {
            body["type"] = format!("{}_ok", request["body"]["type"].as_str().unwrap_or_default()).into();
        }
        body["in_reply_to"] = request["body"]["msg_id"].clone();
        self.send(&request["src"], &body);
    }

    fn gossip(&self, set: &Value) {
        for peer in self.peers.iter().filter(|peer| **peer != self.name) {
            self.send(peer, &json!({"type": "gossip", "set": set}));
        }
    }

    fn ask(&mut self, service: &str, mut body: Value, request: Value, then: Waiting) {
        self.counter += 1;
        body["msg_id"] = self.counter.into();
        self.waiting.insert(self.counter, (request, then));
        self.send(&json!(service), &body);
    }

    fn fresh(&mut self) -> String {
        self.counter += 1;
        let is_bare = self.is_mistaken && (self.is_counter() || self.workload == "unique-ids");
        format!("{}-{}", self.name.as_str().filter(|_| !is_bare).unwrap_or_default(), self.counter)
    }

    fn handle(&mut self, line: &str) {
        let message: Value = serde_json::from_str(line).expect("a line is a message");
        let body = message["body"].clone();
        if let Some((request, then)) = body["in_reply_to"].as_u64().and_then(|id| self.waiting.remove(&id)) {
            return self.resume(request, then, body);
        }
        let reply = match body["type"].as_str().unwrap_or_default() {
            "init" => {
                self.name = body["node_id"].clone();
                self.peers = body["node_ids"].as_array().cloned().unwrap_or_default();
                eprintln!("{} has started", self.name);
                json!({})
            }
            "topology" => json!({}),
            "echo" if self.is_mistaken => {
                json!({"echo": self.first_echo.get_or_insert(body["echo"].clone())})
            }
            "echo" => json!({"echo": body["echo"]}),
            "generate" => json!({"id": self.fresh()}),
            "gossip" => return self.set.extend(body["set"].as_object().cloned().unwrap_or_default()),
            "broadcast" | "add" => {
                let element = ["message", "element", "delta"].into_iter().find_map(|field| body.get(field));
                let identity = self.fresh();
                if self.sends_once() {
                    self.gossip(&json!({&identity: element}));
                }
                self.set.insert(identity, json!(element));
                json!({})
            }
            "read" if self.is_counter() => {
                json!({"value": self.set.values().filter_map(Value::as_i64).sum::<i64>()})
            }
            "read" if self.has_set() => {
                let field = if self.workload == "broadcast" { "messages" } else { "value" };
                json!({field: self.set.values().collect::<Vec<_>>()})
            }
            "read" | "write" | "cas" => {
                return self.ask(
                    if self.is_mistaken { "seq-kv" } else { "lin-kv" },
                    body,
                    message,
                    Waiting::Relay,
                );
            }
            _ => {
                return self.ask(
                    "lin-kv",
                    json!({"type": "read", "key": "state"}),
                    message,
                    Waiting::Execute,
                );
            }
        };
        self.reply(&message, reply);
    }

    fn resume(&mut self, request: Value, then: Waiting, answer: Value) {
        match then {
            Waiting::Relay => self.reply(&request, answer),
            Waiting::Confirm(_) if answer["type"] == "error" => {
                self.reply(&request, json!({"type": "error", "code": 30}))
            }
            Waiting::Confirm(reply) => self.reply(&request, reply),
            Waiting::Execute => {
                let (old, mut new) = (&answer["value"], answer["value"].clone());
                let reply = execute(&mut new, &request["body"]);
                let store = match self.is_mistaken {
                    _ if new == *old => return self.reply(&request, reply),
                    true => json!({"type": "write", "key": "state", "value": new}),
                    false => {
                        json!({"type": "cas", "key": "state", "from": old, "to": new, "create_if_not_exists": true})
                    }
                };
                self.ask("lin-kv", store, request, Waiting::Confirm(reply));
            }
        }
    }
}

/// Executes a transaction, or a request of `kafka`. Returns the reply.
fn execute(state: &mut Value, request: &Value) -> Value {
    let fields = |name: &str| request[name].as_object().cloned().unwrap_or_default();
    match request["type"].as_str().unwrap_or_default() {
        "txn" => {
            let mut steps = request["txn"].as_array().cloned().unwrap_or_default();
            for step in &mut steps {
                let key = step[1].to_string();
                match step[0].as_str() {
                    Some("r") => step[2] = json!(state.get(&key)),
                    Some("w") => state[&key] = step[2].clone(),
                    _ => _ = append(&mut state[&key], &step[2]),
                }
            }
            json!({"txn": steps})
        }
        "send" => {
            json!({"offset": append(&mut state["logs"][request["key"].as_str().unwrap_or_default()], &request["msg"])})
        }
        "poll" => {
            let from = |(key, offset): (String, Value)| {
                let log = state.get("logs")?.get(&key)?.as_array()?;
                Some((key, json!(log.iter().enumerate().skip(offset.as_u64()? as usize).collect::<Vec<_>>())))
            };
            json!({"msgs": fields("offsets").into_iter().filter_map(from).collect::<serde_json::Map<_, _>>()})
        }
        "commit_offsets" => {
            for (key, offset) in fields("offsets") {
                let committed = &mut state["committed"][&key];
                *committed = json!(committed.as_u64().max(offset.as_u64()));
            }
            json!({})
        }
        "list_committed_offsets" => json!({"offsets": state.get("committed").unwrap_or(&json!({}))}),
        _ => json!({"type": "error", "code": 10}),
    }
}

/// Appends to a list, which may be missing. Returns the element's position.
fn append(list: &mut Value, element: &Value) -> usize {
    let mut elements = list.as_array().cloned().unwrap_or_default();
    elements.push(element.clone());
    let position = elements.len() - 1;
    *list = elements.into();
    position
}
