//! Generates long histories of a correct server as JSON lines, with one operation that is unusual or wrong.

use super::histories::Rng;
use std::collections::VecDeque;
use stormglass_checker::History;
use stormglass_checker::format::fields::Lines;
use stormglass_checker::format::jsonl;

/// An operation: its name and its value.
pub(crate) type Request = (&'static str, String);

/// The state of all models.
#[derive(Default)]
pub(crate) struct Server {
    pub(crate) text: Option<String>,
    pub(crate) items: VecDeque<String>,
    /// The values of all operations that have changed the state.
    pub(crate) written: Vec<String>,
    count: i64,
}

impl Server {
    /// Returns a value that was written `age` writes ago.
    pub(crate) fn old(&self, age: usize) -> String {
        self.written[self.written.len().saturating_sub(age + 1)].clone()
    }

    /// Executes a request, and returns the fields of the request and those of the reply.
    fn run(&mut self, (name, value): Request) -> (String, String) {
        let json = |value: Option<String>| serde_json::json!(value).to_string();
        let read = |op: &str, output: String| (format!(r#""op":"{op}""#), format!(r#","output":{output}"#));
        let write = |op: &str| format!(r#""op":"{op}","value":"{value}""#);
        let mut request = write(name);
        match name {
            "get" => return read(name, json(self.text.clone())),
            "get of" => return read("get", json(Some(value))),
            "dequeue of" => return read("dequeue", json(Some(value))),
            "dequeue" => return read(name, json(self.items.pop_front())),
            "pop" => return read(name, json(self.items.pop_back())),
            "read" => return read(name, serde_json::json!(self.items).to_string()),
            "count" => return read("read", self.count.to_string()),
            "contains" => return (request, format!(r#","ok":{}"#, self.items.contains(&value))),
            "failed cas" => return (format!(r#"{},"from":"never.""#, write("cas")), r#","ok":false"#.into()),
            "cas" => request += &format!(r#","from":{}"#, json(self.text.replace(value.clone()))),
            "put" => self.text = Some(value.clone()),
            "delete" => (self.text, request) = (None, r#""op":"delete""#.into()),
            "append" => self.text.get_or_insert_default().push_str(&value),
            "append element" => (_, request) = (self.items.push_back(value.clone()), write("append")),
            "add" if self.items.contains(&value) => {}
            "add" | "enqueue" | "push" => self.items.push_back(value.clone()),
            "remove" => self.items.retain(|item| *item != value),
            "inc" => {
                self.count += value.parse::<i64>().unwrap();
                request = format!(r#""op":"inc","value":{value}"#);
            }
            _ => unreachable!("{name}"),
        }
        self.written.push(value);
        (request, if name == "cas" { r#","ok":true"#.into() } else { String::new() })
    }
}

/// A history. Its operations are in the order in which they took effect.
pub(crate) struct Plan<'a> {
    pub(crate) seed: u64,
    pub(crate) operations: usize,
    pub(crate) clients: usize,
    /// The names of the ordinary operations, which all have new values.
    pub(crate) ordinary: &'a [&'static str],
    /// The index of the special operation.
    pub(crate) at: usize,
    pub(crate) special: fn(&Server) -> Request,
}

impl Plan<'_> {
    /// One in fifty ordinary operations has an unknown outcome.
    pub(crate) fn generate<M: Lines>(&self) -> History<M::Input, M::Output> {
        let (mut rng, mut server, mut lines) = (Rng(self.seed), Server::default(), String::new());
        for index in 0..self.operations {
            let name = self.ordinary[rng.below(self.ordinary.len() as u64) as usize];
            let value = if name == "inc" { "1".to_owned() } else { format!("{index}.") };
            let (request, reply) =
                server.run(if index == self.at { (self.special)(&server) } else { (name, value) });
            let (instant, spread) = (10 * (index + self.clients) as u64, 10 * self.clients as u64);
            let (call, ret) = (instant - rng.below(spread), instant + rng.below(spread));
            let is_lost = rng.below(50) == 0 && index != self.at;
            let reply = if is_lost { String::new() } else { format!(r#"{reply},"return":{ret}"#) };
            lines += &format!("{{\"client\":{index},{request},\"call\":{call}{reply}}}\n");
        }
        jsonl::read::<M>("generated", lines.as_bytes()).unwrap()
    }
}
