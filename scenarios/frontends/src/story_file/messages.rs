//! Words the errors of a story file's syntax for its author.

/// Rewrites a message of serde in the words of TOML, and suggests the closest name for an unknown one.
pub(super) fn explained(message: &str) -> String {
    let what = match message.split('`').next() {
        Some("unknown field ") => "key",
        Some("unknown variant ") => "value",
        Some("missing field ") => return message.replacen("field", "key", 1),
        Some("invalid type: map, expected a sequence") => {
            return "expected a list; nodes and clients have two brackets: [[node]], [[client]]".to_owned();
        }
        _ => return message.replace("a sequence", "a list, such as [\"one\", \"two\"]"),
    };
    let mut names = message.split('`').skip(1).step_by(2);
    unknown_name(what, names.next().unwrap_or_default(), &Vec::from_iter(names))
}

/// Returns the message for a name that is none of the known ones.
pub(super) fn unknown_name(what: &str, unknown: &str, known: &[&str]) -> String {
    let meant = match unknown {
        "command" | "cmd" | "args" | "exec" | "program" => "run",
        "server" | "servers" => "node",
        "replicas" => "count",
        "duration" => "storm",
        "limit" => "deadline",
        "healthcheck" | "port" => "ready",
        "service" | "services" => "node",
        other => &other.to_lowercase(),
    };
    let similarity = |name: &str| strsim::jaro_winkler(name, meant);
    let closest = known.iter().max_by(|one, other| similarity(one).total_cmp(&similarity(other)));
    let hint = match closest.filter(|name| similarity(name) > 0.7) {
        Some(name) => format!(", did you mean `{name}`? Known"),
        None => "; known".to_owned(),
    };
    format!("unknown {what} `{unknown}`{hint} here: {}", known.join(", "))
}
