//! Extracts the text of a message, so that a report can find and show the values in it.

/// Text is extracted from at most this many leading bytes of a message.
const MAX_BYTES: usize = 2000;

/// A string in binary data must be at least this long to be extracted, unless it has a length
/// prefix.
const MIN_STRING: usize = 4;

/// Returns a message's text on one line, leaving out HTTP headers, Redis protocol framing and
/// binary fields. Returns `None` if there is no text, or if `preview` already shows all of it.
pub(crate) fn readable(bytes: &[u8], preview: &str) -> Option<String> {
    let data = String::from_utf8_lossy(&bytes[..bytes.len().min(MAX_BYTES)]);
    let text = http(&data).or_else(|| redis(&data)).unwrap_or_else(|| strings(&data));
    let text = Vec::from_iter(text.split_whitespace()).join(" ");
    (!text.is_empty() && text != preview.trim_matches('"')).then_some(text)
}

fn http(data: &str) -> Option<String> {
    let (line, _) = data.split_once("\r\n")?;
    let head = if line.starts_with("HTTP/1.") { line } else { line.rsplit_once(" HTTP/1.")?.0 };
    let body = data.split_once("\r\n\r\n").map_or("", |(_, body)| body);
    Some(format!("{} {}", strings(head), strings(body)))
}

fn redis(data: &str) -> Option<String> {
    let is_length = |line: &str| line.strip_prefix(['*', '$']).is_some_and(|it| it.parse::<u32>().is_ok());
    data.split_once("\r\n").filter(|(first, _)| is_length(first))?;
    Some(Vec::from_iter(data.split("\r\n").filter(|line| !is_length(line)).map(strings)).join(" "))
}

/// Extracts the printable strings from binary data, like strings(1). Returns plain text unchanged.
fn strings(data: &str) -> String {
    let is_binary = |c: char| c == char::REPLACEMENT_CHARACTER || c.is_control() && !"\t\r\n".contains(c);
    if !data.contains(is_binary) {
        return data.to_owned();
    }
    let mut found = Vec::new();
    let mut announced = None;
    for part in data.split_inclusive(is_binary) {
        let run = part.trim_end_matches(is_binary);
        // Strip a leading length byte that happens to be printable. In PostgreSQL's protocol, the
        // length also counts its own four bytes and the string's terminator.
        let is_length = |first: char| [run.len() - 1, run.len() + 4].contains(&(first as usize));
        let run = run.strip_prefix(is_length).unwrap_or(run);
        let is_number = announced == Some(run.len()) && run.parse::<u32>().is_ok();
        if run.len() >= MIN_STRING || is_number {
            found.push(run);
        }
        announced = part.chars().next_back().map(|last| last as usize);
    }
    found.join(" ")
}
