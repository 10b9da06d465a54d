//! The output of map tasks, which other workers fetch.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use stormglass_sim::fs::File;
use stormglass_sim::net::rpc::Server;
use stormglass_sim::sync::watch;

use crate::message::{Attempt, Bytes, Fetch, Fetched, JobId, Piece};

/// A file with a sorted run for each part: the output of a map attempt, or a part of it that did not fit into
/// memory. The file is open only while it is read, because a worker may have many.
pub(super) struct MapOutput {
    pub(super) path: PathBuf,
    /// The end of each part in the file.
    pub(super) ends: Vec<u64>,
}

/// The outputs of a worker, by job, map task and attempt. On a real machine, they are served by another
/// thread.
pub(super) type MapOutputs = Arc<watch::Sender<BTreeMap<(JobId, u32, Attempt), Arc<MapOutput>>>>;

/// Serves the outputs, with up to `room` bytes per reply.
pub(super) fn serve(server: &mut Server, room: usize, outputs: MapOutputs) {
    server.on(move |_, request: Fetch| {
        let outputs = outputs.clone();
        async move { fetch(&outputs, &request, room).await }
    });
}

/// Returns the requested pieces in their order: at least one, and up to `room` bytes in total.
async fn fetch(outputs: &MapOutputs, request: &Fetch, mut room: usize) -> Fetched {
    let mut pieces = Vec::new();
    for (map, attempt, offset) in &request.wanted {
        let output = outputs.borrow().get(&(request.job, *map, *attempt)).cloned();
        let piece = match &output {
            None => Piece::NotHere,
            Some(output) => piece(output, request.part, *offset, room).await,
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

async fn piece(output: &MapOutput, part: u32, offset: u64, room: usize) -> Piece {
    let part = part as usize;
    let start = if part == 0 { 0 } else { output.ends.get(part - 1).copied().unwrap_or(u64::MAX) };
    let Some(end) = output.ends.get(part).copied().filter(|end| *end >= start) else { return Piece::NotHere };
    let of = end - start;
    let length = of.saturating_sub(offset).min(room as u64) as usize;
    let mut bytes = vec![0; length];
    let read = async {
        if length == 0 {
            return Ok(());
        }
        File::open(&output.path).await?.read_exact_at(&mut bytes, start + offset.min(of)).await
    };
    // After a disk error, the map task must be repeated.
    match read.await {
        Ok(()) => Piece::Bytes { of, bytes: Bytes(bytes) },
        Err(_) => Piece::NotHere,
    }
}
