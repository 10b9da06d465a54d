//! Writes the tables of the reference page, and checks that the table has every call.

use std::fmt::Write;

use syscalls::Sysno;

use super::row::Support;
use super::{CALLS, Call, PARTS, Part, find};

const PAGE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/reference/system-calls.md");
const BEGIN: &str = "<!-- STORMGLASS_BLESS=1 cargo test -p stormglass-sim --lib reference -->\n";

/// Returns the call whose row answers a call.
fn answered_as(call: Sysno) -> Option<Sysno> {
    let call = Call::new(call.id().into(), []);
    find(call).or(find(call.modern())).map(|(_, row)| row.call)
}

fn all_calls() -> impl Iterator<Item = Sysno> {
    (0..CALLS).filter_map(Sysno::new)
}

fn tables() -> String {
    let error = |number| syscalls::Errno::new(number).name().expect("a known error");
    let mut text = String::new();
    for (part, lines) in PARTS {
        let title = match part {
            Part::Files => "Files",
            Part::Sockets => "Sockets",
            Part::Waiting => "Time, events and signals",
            Part::Processes => "Processes and memory",
            Part::Absent => "Unsupported subsystems",
        };
        _ = write!(text, "\n## {title}\n\n| calls | support | note |\n| --- | --- | --- |\n");
        let mut rows: Vec<_> = lines.iter().copied().flatten().collect();
        while let Some(&first) = rows.first() {
            let alike = rows.extract_if(.., |row| (row.support, row.note) == (first.support, first.note));
            let calls = alike.flat_map(|row| all_calls().filter(|call| answered_as(*call) == Some(row.call)));
            let names: Vec<String> = calls.map(|call| format!("`{call}`")).collect();
            let support = match first.support {
                Support::Full => "full".to_owned(),
                Support::Partial => "partial".to_owned(),
                Support::Exec => "executables".to_owned(),
                Support::Absent(number) => format!("unsupported: `{}`", error(number)),
                Support::Optional(number) => format!("optional: `{}`", error(number)),
            };
            _ = writeln!(text, "| {} | {support} |{} |", names.join(", "), first.note);
        }
    }
    text
}

#[test]
fn every_call_is_simulated_or_absent_for_a_reason() {
    assert_eq!(Vec::from_iter(all_calls().filter(|call| answered_as(*call).is_none())), []);
    for row in PARTS.iter().flat_map(|(_, lines)| lines.iter().copied().flatten()) {
        assert!(
            matches!(row.support, Support::Full | Support::Exec) || !row.note.is_empty(),
            "{} needs a note",
            row.call
        );
    }
}

#[test]
#[cfg_attr(not(target_arch = "x86_64"), ignore = "the page also lists the older calls that only x86-64 has")]
fn the_page_shows_the_table() {
    let page = std::fs::read_to_string(PAGE).unwrap();
    let (head, shown) = page.split_once(BEGIN).expect("the marker");
    if std::env::var_os("STORMGLASS_BLESS").is_some() {
        return std::fs::write(PAGE, [head, BEGIN, &tables()].concat()).unwrap();
    }
    assert!(shown == tables(), "the page is out of date; run {BEGIN}");
}
