//! The output of map tasks, which other workers fetch.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use stormglass_sim::net::rpc::Server;
use stormglass_sim::sync::{Notify, watch};

use super::checked_file::{CheckedReader, Written, is_damage};
use crate::message::{Attempt, Bytes, Fetch, Fetched, JobId, Piece};

/// A file with a sorted run for each part: the output of a map attempt, or a part of it that did not fit into
/// memory. The file is open only while it is read, because a worker may have many.
pub(super) struct MapOutput {
    pub(super) file: Arc<Written>,
    /// The end of each part in the file.
    pub(super) ends: Vec<u64>,
}

/// The outputs of a worker, by job, map task and attempt. On a real machine, they are served by another
/// thread.
pub(super) type MapOutputs = Arc<watch::Sender<BTreeMap<(JobId, u32, Attempt), Arc<MapOutput>>>>;

/// Serves the outputs, with up to `room` bytes per reply. Notifies `damaged` of one that can no longer be served.
pub(super) fn serve(server: &mut Server, room: usize, outputs: MapOutputs, damaged: Arc<Notify>) {
    server.on(move |_, request: Fetch| {
        let (outputs, damaged) = (outputs.clone(), damaged.clone());
        async move { fetch(&outputs, &damaged, &request, room).await }
    });
}

/// Returns the requested pieces in their order: at least one, and up to `room` bytes in total.
async fn fetch(outputs: &MapOutputs, damaged: &Notify, request: &Fetch, mut room: usize) -> Fetched {
    let mut pieces = Vec::new();
    for (map, attempt, offset) in &request.wanted {
        let key = (request.job, *map, *attempt);
        let output = outputs.borrow().get(&key).cloned();
        let piece = match &output {
            None => Piece::NotHere,
            Some(output) => piece(output, request.part, *offset, room).await.unwrap_or_else(|error| {
                // The worker itself may have removed it meanwhile.
                if is_damage(&error) && outputs.borrow().contains_key(&key) {
                    damaged.notify_waiters();
                }
                Piece::NotHere
            }),
        };
        if let Piece::Bytes { bytes, .. } = &piece {
            room -= bytes.0.len();
        }
        pieces.push(piece);
        if room == 0 {
            break;
        }
    }
    Fetched { pieces }
}

async fn piece(output: &MapOutput, part: u32, offset: u64, room: usize) -> io::Result<Piece> {
    let part = part as usize;
    let start = if part == 0 { 0 } else { output.ends.get(part - 1).copied().unwrap_or(u64::MAX) };
    let Some(end) = output.ends.get(part).copied().filter(|end| *end >= start) else {
        return Ok(Piece::NotHere);
    };
    let of = end - start;
    let length = of.saturating_sub(offset).min(room as u64) as usize;
    if length == 0 {
        return Ok(Piece::Bytes { of, bytes: Bytes::default() });
    }
    let bytes = CheckedReader::open(&output.file).await?.read(start + offset, length).await?;
    Ok(Piece::Bytes { of, bytes: Bytes(bytes) })
}
