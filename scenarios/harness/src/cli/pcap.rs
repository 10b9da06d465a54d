//! The option `--pcap`: the packets of a trace, as a file for Wireshark and tcpdump.

use std::path::Path;

use serde::Deserialize;

use super::output::write_output;
use crate::support::{CommandError, CommandResult, PCAP_HEADER, print_note};

const SECOND: u64 = 1_000_000_000;

#[derive(Deserialize)]
struct Packet<'a> {
    at: u64,
    hex: &'a str,
}

/// Writes the packets, with the virtual times at which they were sent.
pub(super) fn write(path: &Path, trace: Option<&str>) -> CommandResult<()> {
    let Some(trace) = trace else {
        print_note("--pcap: the run ended its process, so its packets are lost".to_owned());
        return Ok(());
    };
    let mut file = PCAP_HEADER.map(u32::to_le_bytes).concat();
    for line in trace.lines().filter(|line| line.contains(r#""event":"packet""#)) {
        let Packet { at, hex } = serde_json::from_str(line)?;
        let length = hex.len() as u32 / 2;
        // The header of a record: seconds, nanoseconds, captured length and original length.
        file.extend(
            [(at / SECOND) as u32, (at % SECOND) as u32, length, length].map(u32::to_le_bytes).concat(),
        );
        file.extend(
            (0..hex.len()).step_by(2).filter_map(|at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok()),
        );
    }
    if file.len() == size_of_val(&PCAP_HEADER) {
        print_note("--pcap: the run has no TCP or UDP traffic; typed calls are only in the trace".to_owned());
    }
    write_output(path, &file)
        .map_err(|error| CommandError::usage(format!("--pcap {}: {error}", path.display())))
}
