//! Formats names, times and faults for the sentences of a report.

use std::time::Duration;

use crate::support::span;
pub(super) use crate::support::value_text::cut;

/// The most names in a list.
const MAX_NAMES: usize = 5;

/// Returns `a, b and c`, without repetitions.
pub(super) fn list(names: &[&str]) -> String {
    let mut unique: Vec<&str> = Vec::new();
    for name in names {
        if !unique.contains(name) {
            unique.push(name);
        }
    }
    match &unique[..] {
        [] => String::new(),
        [only] => (*only).to_owned(),
        many if many.len() > MAX_NAMES => {
            format!("{} and {} more", many[..MAX_NAMES - 1].join(", "), many.len() - MAX_NAMES + 1)
        }
        [first @ .., last] => format!("{} and {last}", first.join(", ")),
    }
}

/// Joins the non-empty lines of `text` into one line.
pub(super) fn join_lines(text: &str) -> String {
    text.lines().map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().join(" | ")
}

/// Returns a duration in nanoseconds as text.
pub(super) fn time(nanos: u64) -> String {
    span(Duration::from_nanos(nanos))
}

/// Replaces each run of bytes in hexadecimal by an ellipsis. The details of a step still have them.
pub(super) fn without_hex(text: &str) -> String {
    let is_byte = |word: &str| word.len() == 2 && word.bytes().all(|digit| digit.is_ascii_hexdigit());
    let words: Vec<&str> = text.split(' ').collect();
    let runs = words.chunk_by(|one, next| is_byte(one) && (is_byte(next) || *next == "…"));
    runs.map(|run| if run.len() > 1 { "…" } else { run[0] }).collect::<Vec<_>>().join(" ")
}

/// Returns the letters and digits at the beginning.
pub(super) fn first_word(text: &str) -> &str {
    text.split(|c: char| !c.is_alphanumeric()).next().unwrap_or_default()
}

/// Describes a clock fault as a sentence without its subject, and as a short label. Returns `None` for a fault's end.
pub(super) fn clock_fault(what: &str) -> Option<(String, &'static str)> {
    let amount = what.split_once('(').and_then(|(_, rest)| rest.trim_end_matches(')').parse::<i64>().ok());
    let size = amount.unwrap_or(0).unsigned_abs();
    let (is_zero, is_positive) = (amount == Some(0), amount > Some(0));
    Some(match first_word(what) {
        "Thaw" => return None,
        "Drift" | "Offset" if is_zero => return None,
        "Drift" => {
            let pace = if is_positive { "fast" } else { "slow" };
            // A drift is given in parts per million.
            let percent = size as f64 / 1e4;
            (format!("has a clock that runs {percent} % too {pace}"), "clock runs wrong")
        }
        "Offset" => {
            let side = if is_positive { "ahead" } else { "behind" };
            (format!("has a clock that is {} {side}", time(size)), "clock is wrong")
        }
        "Step" => {
            let way = if is_positive { "forward" } else { "back" };
            (format!("has a clock that jumps {way} by {}", time(size)), "clock jumps")
        }
        "Freeze" => ("has a clock that stands still".to_owned(), "clock stands still"),
        _ => (format!("has a wrong clock: {what}"), "clock is wrong"),
    })
}

/// Describes a disk fault as a sentence without its subject, such as `cannot sync /a`.
pub(super) fn disk_fault(what: &str, path: &str) -> String {
    let effect = match first_word(what) {
        "Stall" => {
            let time = what.trim_start_matches("Stall(").trim_end_matches(')');
            return format!("has a disk that does not answer for {time}, at {path}");
        }
        "ReadError" => "cannot read",
        "WriteError" => "cannot write",
        "SyncError" => "cannot sync",
        "ShortRead" => "reads only a part of",
        "ShortWrite" => "writes only a part of",
        "NoSpace" => "has no space for",
        "LostWrite" => "loses a synced block of",
        "MisdirectedWrite" => "writes a block to the wrong place, from",
        "BitRot" => "finds a flipped bit in",
        _ => return format!("has a disk fault at {path}: {what}"),
    };
    format!("{effect} {path}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_and_clocks_are_described() {
        assert_eq!(list(&["a", "a"]), "a");
        assert_eq!(list(&["a", "b", "c"]), "a, b and c");
        assert_eq!(list(&["1", "2", "3", "4", "5", "6"]), "1, 2, 3, 4 and 2 more");
        let text = |what| clock_fault(what).map(|(text, _)| text);
        assert_eq!(text("Drift(-500)").as_deref(), Some("has a clock that runs 0.05 % too slow"));
        assert_eq!(text("Offset(2000000)").as_deref(), Some("has a clock that is 2 ms ahead"));
        assert_eq!([text("Drift(0)"), text("Thaw")], [None, None]);
        assert_eq!(disk_fault("Stall(40ms)", "/a"), "has a disk that does not answer for 40ms, at /a");
        assert_eq!(disk_fault("SyncError", "/a"), "cannot sync /a");
        assert_eq!((cut("äöü", 2), cut("äö", 2)), ("äö…".to_owned(), "äö".to_owned()));
    }
}
