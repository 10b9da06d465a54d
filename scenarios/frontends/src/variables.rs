//! The option `--env`, whose values may be secret.

/// Parses `NAME=VALUE`, or `NAME` for the value that this process has.
pub(crate) fn assignment(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        _ if text.is_empty() || text.starts_with('=') => Err("write NAME=VALUE, or NAME".to_owned()),
        Some((name, value)) => Ok((name.to_owned(), value.to_owned())),
        None => match std::env::var(text) {
            Ok(value) => Ok((text.to_owned(), value)),
            Err(_) => Err(format!("{text} is not set; export it, or write {text}=VALUE")),
        },
    }
}
