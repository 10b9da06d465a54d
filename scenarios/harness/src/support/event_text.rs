//! Describes one event of a trace in words, such as "a sent Put to b".

use std::time::Duration;

use serde_json::Value;

use super::span;

pub(crate) fn event(line: &Value) -> String {
    let text = |name: &str| match &line[name] {
        Value::String(text) => text.clone(),
        Value::Null => String::new(),
        other => other.to_string(),
    };
    let node = text("node");
    match line["event"].as_str().unwrap_or_default() {
        "spawn" => format!("{node} started task {}, at {}", text("task"), text("site")),
        "run" if line["task"] == 0 => "the story ran".into(),
        "run" => format!("task {} of {node} ran", text("task")),
        "exit" => format!("task {} of {node} ended", text("task")),
        "timer" => format!("a timer of {node} fired"),
        "send" if line["reply"].is_null() => format!("{node} sent {} to {}", text("kind"), text("to")),
        "send" => format!("{node} sent its answer to {} to {}", text("kind"), text("to")),
        "deliver" => format!("{node} got {} from {}", text("kind"), text("from")),
        "drop" => format!("a message from {node} to {} was lost{}", text("to"), reason_of_loss(&text("why"))),
        "node" => format!("{} of {node}", text("what")),
        "clock" => format!("the clock of {node}: {}", text("what")),
        "link" => format!("the link from {node} to {}: {}", text("to"), text("what")),
        "disk" => {
            let result =
                ["error", "message", "payload", "result"].into_iter().find(|name| !line[*name].is_null());
            let result = text(result.unwrap_or("result"));
            format!("on the disk of {node}: {} of {}: {result}", text("op"), text("path"))
        }
        "syscall" => format!("thread {} of {node} called {}", text("thread"), text("message")),
        "client" => format!("{node}: {} of {}", text("what"), text("message")),
        "state" if text("value").is_empty() => format!("{node}: its {} ended", text("name")),
        "state" => format!("{node}: {}", text("value")),
        "order" => "the history was checked".into(),
        "property" => format!("{node}, for the first time: {}", text("name")),
        "finding" | "note" | "log" | "error" | "wait" => format!("{node}: {}", text("message")),
        other => format!("{node}: {other}"),
    }
}

fn reason_of_loss(why: &str) -> String {
    let reason = match why {
        "Random" => return " by chance".into(),
        "Rule" => "a rule of the test drops it",
        "Partition" => "the link is cut",
        "CutInFlight" => "the link was cut meanwhile",
        "NodeDown" => "the receiver is down",
        "NoListener" => "the receiver has no open socket",
        "QueueFull" => "the queue of the link is full",
        "InboxFull" | "BacklogFull" => "the receiver is overloaded",
        "Checksum" => "it was corrupted",
        other => other,
    };
    format!(": {reason}")
}

/// Describes an event with its time.
pub(crate) fn event_at(line: &Value) -> String {
    format!("at {} {}", span(Duration::from_nanos(line["at"].as_u64().unwrap_or_default())), event(line))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_described_with_their_time() {
        for (line, text) in [
            (r#"{"at":5,"node":"a","event":"send","to":"b","kind":"Put"}"#, "at 5 ns a sent Put to b"),
            (
                r#"{"at":5,"node":"b","event":"send","to":"a","kind":"Put","reply":"yes"}"#,
                "at 5 ns b sent its answer to Put to a",
            ),
            (r#"{"at":2000,"node":"world","event":"run","task":0}"#, "at 2 µs the story ran"),
            (
                r#"{"at":2000,"node":"a","event":"disk","op":"sync","path":"x","error":"EIO"}"#,
                "at 2 µs on the disk of a: sync of x: EIO",
            ),
            (r#"{"at":0,"node":"a","event":"news"}"#, "at 0 ns a: news"),
            (
                r#"{"at":0,"node":"a","event":"drop","to":"b","why":"Random"}"#,
                "at 0 ns a message from a to b was lost by chance",
            ),
            (
                r#"{"at":0,"node":"a","event":"drop","to":"b","why":"NodeDown"}"#,
                "at 0 ns a message from a to b was lost: the receiver is down",
            ),
        ] {
            assert_eq!(event_at(&serde_json::from_str(line).unwrap()), text);
        }
    }
}
