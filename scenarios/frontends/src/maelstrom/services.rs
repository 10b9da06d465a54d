//! The services that nodes can build on. Each uses the freedom that its consistency level leaves.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use stormglass_sim::NodeId;

use super::message::Message;
use super::network::Network;

pub(super) const NAMES: [&str; 4] = ["lin-kv", "seq-kv", "lww-kv", "lin-tso"];

/// By how many changes a client of `seq-kv` can be behind.
const MAX_LAG: u64 = 31;

/// Draws a number below its argument. 0 is the choice without anomalies.
type Draw<'a> = &'a dyn Fn(u64) -> u64;

/// Starts all services. They never fail.
pub(super) fn start(network: &Network) -> Vec<NodeId> {
    let start = |name: &'static str| {
        let (served, stream) = (network.clone(), network.world.stream(name));
        let node = network.world.node(name, move || {
            let (network, mut service) = (served.clone(), Service::new(name));
            async move {
                let answer = |request: Message| {
                    let mut body = service.answer(&request.src, &request.body, &|limit| stream.below(limit));
                    body["in_reply_to"] = request.body["msg_id"].clone();
                    network.send(Message::new(name, &request.src, body));
                };
                network.receive(answer).await;
            }
        });
        network.join(name, node);
        node
    };
    NAMES.into_iter().map(start).collect()
}

enum Service {
    Linearizable(BTreeMap<String, Value>),
    Sequential(Sequential),
    LastWriteWins([Replica; 2]),
    Timestamps(u64),
}

/// A value, and the logical time of its write.
#[derive(Clone)]
struct Version {
    time: u64,
    value: Value,
}

#[derive(Default)]
struct Sequential {
    versions: BTreeMap<String, Vec<Version>>,
    /// The number of changes so far.
    now: u64,
    /// The latest state that each client has seen.
    seen: BTreeMap<String, u64>,
}

#[derive(Default)]
struct Replica {
    clock: u64,
    values: BTreeMap<String, Version>,
}

/// The result of a request on one key.
struct Executed {
    reply: Value,
    written: Option<Value>,
}

impl Service {
    fn new(name: &str) -> Service {
        match name {
            "lin-kv" => Service::Linearizable(BTreeMap::new()),
            "seq-kv" => Service::Sequential(Sequential::default()),
            "lww-kv" => Service::LastWriteWins(Default::default()),
            _ => Service::Timestamps(0),
        }
    }

    fn answer(&mut self, client: &str, request: &Value, draw: Draw<'_>) -> Value {
        let key = request["key"].to_string();
        match self {
            Service::Linearizable(values) => {
                let Executed { reply, written } = execute(request, values.get(&key));
                values.extend(written.map(|value| (key, value)));
                reply
            }
            Service::Sequential(store) => store.answer(client, key, request, draw),
            Service::LastWriteWins([one, other]) => {
                match draw(4) {
                    0 => one.merge(other),
                    1 => other.merge(one),
                    _ => {}
                }
                let replica = if draw(2) == 0 { one } else { other };
                let Executed { reply, written } =
                    execute(request, replica.values.get(&key).map(|known| &known.value));
                if let Some(value) = written {
                    replica.clock += 1;
                    replica.values.insert(key, Version { time: replica.clock, value });
                }
                reply
            }
            Service::Timestamps(next) if request["type"] == "ts" => {
                *next += 1;
                json!({"type": "ts_ok", "ts": *next - 1})
            }
            Service::Timestamps(_) => error(10, "this service supports only ts"),
        }
    }
}

impl Sequential {
    /// A request that changes nothing in an earlier state may be answered from it, if the client has seen no later one.
    fn answer(&mut self, client: &str, key: String, request: &Value, draw: Draw<'_>) -> Value {
        let seen = self.seen.entry(client.to_owned()).or_default();
        *seen = self.now - draw((self.now - *seen).min(MAX_LAG) + 1);
        let versions = self.versions.entry(key).or_default();
        let at =
            |time: u64| versions.iter().rfind(|version| version.time <= time).map(|version| &version.value);
        let stale = execute(request, at(*seen));
        if stale.written.as_ref().is_none_or(|written| Some(written) == at(*seen)) {
            return stale.reply;
        }
        let Executed { reply, written } = execute(request, at(self.now));
        if let Some(value) = written {
            self.now += 1;
            versions.push(Version { time: self.now, value });
            versions.drain(..versions.len().saturating_sub(MAX_LAG as usize + 1));
        }
        *seen = self.now;
        reply
    }
}

impl Replica {
    /// Of two writes with the same time, the one with the greater text wins, so that replicas converge.
    fn merge(&mut self, other: &Replica) {
        self.clock = self.clock.max(other.clock);
        for (key, theirs) in &other.values {
            let is_older = |own: &Version| {
                own.time < theirs.time
                    || own.time == theirs.time && own.value != theirs.value && text(own) < text(theirs)
            };
            if self.values.get(key).is_none_or(is_older) {
                self.values.insert(key.clone(), theirs.clone());
            }
        }
    }
}

fn text(version: &Version) -> String {
    version.value.to_string()
}

fn execute(request: &Value, current: Option<&Value>) -> Executed {
    let unchanged = |reply| Executed { reply, written: None };
    let writes = |kind: &str, field: &str| Executed {
        reply: json!({"type": kind}),
        written: Some(request[field].clone()),
    };
    match (request["type"].as_str(), current) {
        (Some("read"), Some(value)) => unchanged(json!({"type": "read_ok", "value": value})),
        (Some("write"), _) => writes("write_ok", "value"),
        (Some("cas"), Some(value)) if *value == request["from"] => writes("cas_ok", "to"),
        (Some("cas"), Some(value)) => unchanged(error(
            22,
            &format!("current value {} is not {}", clojure(value), clojure(&request["from"])),
        )),
        (Some("cas"), None)
            if !matches!(request["create_if_not_exists"], Value::Null | Value::Bool(false)) =>
        {
            writes("cas_ok", "to")
        }
        (Some("read" | "cas"), None) => unchanged(error(20, "key does not exist")),
        _ => unchanged(error(10, "this service supports only read, write and cas")),
    }
}

/// Returns a value as Maelstrom prints it in an error, from which some nodes read the current value.
fn clojure(value: &Value) -> String {
    match value {
        Value::Null => "nil".to_owned(),
        Value::Array(items) => format!("[{}]", items.iter().map(clojure).collect::<Vec<_>>().join(" ")),
        Value::Object(fields) => {
            let field = |(name, value)| format!("{} {}", json!(name), clojure(value));
            format!("{{{}}}", fields.iter().map(field).collect::<Vec<_>>().join(", "))
        }
        scalar => scalar.to_string(),
    }
}

fn error(code: u64, text: &str) -> Value {
    json!({"type": "error", "code": code, "text": text})
}

#[cfg(test)]
mod tests {
    use super::*;

    const FRESH: Draw<'static> = &|_| 0;
    const STALE: Draw<'static> = &|limit| limit - 1;

    fn write(service: &mut Service, value: u64, draw: Draw<'_>) {
        service.answer("n1", &json!({"type": "write", "key": "x", "value": value}), draw);
    }

    fn read(service: &mut Service, client: &str, draw: Draw<'_>) -> Value {
        service.answer(client, &json!({"type": "read", "key": "x"}), draw)["value"].take()
    }

    #[test]
    fn a_client_of_seq_kv_may_be_behind_but_never_goes_back() {
        let service = &mut Service::new("seq-kv");
        (1..=100).for_each(|value| write(service, value, STALE));
        assert_eq!(read(service, "n1", STALE), 100);
        assert_eq!(read(service, "n2", STALE), 100 - MAX_LAG);
        let cas = json!({"type": "cas", "key": "x", "from": 100 - MAX_LAG, "to": 0});
        assert_eq!(service.answer("n2", &cas, STALE)["code"], 22);
        assert_eq!(read(service, "n2", STALE), 100);
    }

    #[test]
    fn lww_kv_can_miss_a_write_and_converges() {
        let service = &mut Service::new("lww-kv");
        write(service, 1, FRESH);
        assert_eq!(read(service, "n1", STALE), Value::Null);
        write(service, 2, STALE);
        assert_eq!([read(service, "n1", FRESH), read(service, "n1", STALE)], [2, 2]);
    }

    #[test]
    fn cas_creates_a_key_only_on_request() {
        let service = &mut Service::new("lin-kv");
        let mut cas = json!({"type": "cas", "key": "x", "from": 0, "to": 1});
        assert_eq!(service.answer("n1", &cas, STALE)["code"], 20);
        cas["create_if_not_exists"] = true.into();
        assert_eq!(service.answer("n1", &cas, STALE)["type"], "cas_ok");
        assert_eq!(read(service, "n2", STALE), 1);
        cas["from"] = json!([null, "a"]);
        assert_eq!(service.answer("n1", &cas, STALE)["text"], r#"current value 1 is not [nil "a"]"#);
    }
}
