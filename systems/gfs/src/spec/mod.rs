//! The promises of the system, one function per property. What the data of a file look like after mutations is table 1 of the paper
//! (section 2.7).

mod ghost;
mod history;
#[cfg(test)]
mod tests;

use stormglass_base::probe::{self, Property, ensure, or_none};

use crate::message::Mutation;
use crate::protocol::Metadata;

pub use ghost::{Ghost, Lease, Observation, Region, Replica};
pub use history::{Budget, Namespace, Op, Outcome, Verdict, checkable, linearizable};

/// The observer of this system.
pub type Probe = probe::Probe<Ghost>;

/// All properties.
const ALL: [(&str, Property<Ghost>); 10] = [
    ("G1 one_primary", one_primary),
    ("G2 same_order", same_order),
    ("G3 answered_data_are_everywhere", answered_data_are_everywhere),
    ("G4 answered_data_are_kept", answered_data_are_kept),
    ("G5 only_garbage_is_collected", only_garbage_is_collected),
    ("G6 the_log_is_kept", the_log_is_kept),
    ("G7 reads_return_what_was_written", reads_return_what_was_written),
    ("G8 snapshots_do_not_change", snapshots_do_not_change),
    ("G9 checkpoints_have_everything", checkpoints_have_everything),
    ("G10 leases_are_for_current_replicas", leases_are_for_current_replicas),
];

/// G1: only the chunkserver to which the master has granted the last lease orders mutations, and only until the master takes the
/// lease for ended.
pub fn one_primary(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Ordered { server, chunk, version, .. } = seen else { return Ok(()) };
    let lease = past.leases.get(chunk);
    let is_valid = lease.is_some_and(|lease| {
        lease.version == *version && !lease.is_over && lease.replicas.first() == Some(server)
    });
    ensure(is_valid, || {
        let but = match lease {
            None => "no lease was granted".to_owned(),
            Some(lease) if lease.is_over => format!("the lease of version {} has ended", lease.version),
            Some(lease) => {
                format!("{} has the lease, with version {}", or_none(lease.replicas.first()), lease.version)
            }
        };
        format!("{server} orders mutations of chunk {chunk} with version {version}, but {but}")
    })
}

/// G2: all replicas apply the mutations of a lease in the order of its primary. One may lack some, which have then failed. The
/// primary executes those of a client in the order in which the client has sent them, and each once.
pub fn same_order(past: &Ghost, seen: &Observation) -> Result<(), String> {
    if let Observation::Ordered { server, chunk, mutation: Mutation { data: Some(data), .. }, .. } = seen {
        let last = past.attempts.get(&(*chunk, data.client)).copied().unwrap_or_default();
        return ensure(last < data.number, || {
            format!("{server} executes {data:?} for chunk {chunk}, after attempt {last} of the same client")
        });
    }
    let Observation::Applied { server, chunk, version, mutation, bytes } = seen else { return Ok(()) };
    let ordered = past.ordered.get(&(*chunk, *version, mutation.serial));
    ensure(ordered == Some(&(*mutation, bytes.clone())), || {
        format!("{server} has applied {mutation:?} to chunk {chunk}, but the primary ordered {ordered:?}")
    })?;
    let last = past.replica(server, *chunk).map_or((0, 0), |replica| replica.last);
    ensure(last < (*version, mutation.serial), || {
        format!("{server} has applied {mutation:?} to chunk {chunk} after mutation {last:?}")
    })
}

/// G3: when a client receives the offset of its data, all current replicas have them there, as a whole and in one chunk: the region
/// is *defined*. If others have written to the same place, it may be undefined.
pub fn answered_data_are_everywhere(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Returned(Op::Mutate { bytes, .. }, Outcome::Mutated { chunk, offset }) = seen else {
        return Ok(());
    };
    let mut regions = past.regions.get(chunk).into_iter().flatten();
    let Some(region) = regions.find(|region| region.offset == *offset && region.bytes == *bytes) else {
        return Ok(());
    };
    ensure(region.end() <= past.chunk_size, || {
        format!("data at offset {offset} of chunk {chunk} extend past the end of the chunk")
    })?;
    for (server, replica) in past.current(*chunk) {
        ensure(region.is_in(&replica.data), || {
            format!("{server} lacks acknowledged data at offset {offset} of chunk {chunk}")
        })?;
    }
    Ok(())
}

/// G4: replicas that the master takes for current have all data that clients know to be written, also after crashes, and when they
/// are copies.
pub fn answered_data_are_kept(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let check = |server: &str, chunk: u64, data: &[u8]| {
        let missing = past.missing(chunk, data);
        ensure(missing.is_none(), || format!("{server} has a replica of chunk {chunk} without {missing:?}"))
    };
    match seen {
        Observation::Granted { chunk, replicas, .. } | Observation::Located { chunk, replicas } => {
            let known = replicas.iter().filter_map(|server| Some((server, past.replica(server, *chunk)?)));
            known.into_iter().try_for_each(|(server, replica)| check(server, *chunk, &replica.data))
        }
        Observation::Replica { server, chunk, replica: Some((version, data)) } => {
            if *version >= past.version(*chunk) { check(server, *chunk, data) } else { Ok(()) }
        }
        _ => Ok(()),
    }
}

/// G5: a chunkserver removes a replica only if no file has the chunk, or the replica is stale or damaged.
pub fn only_garbage_is_collected(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Collected { server, chunk } = seen else { return Ok(()) };
    let is_current = past.current(*chunk).any(|(other, _)| other == server);
    ensure(past.metadata.chunk(*chunk).is_none() || !is_current, || {
        format!("{server} has removed its current replica of chunk {chunk}")
    })
}

/// G6: a restarted master knows the version of each lease that was granted, and no chunk that was collected.
pub fn the_log_is_kept(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::MasterStarted(metadata, _) = seen else { return Ok(()) };
    for (chunk, state) in metadata.chunks() {
        let granted = past.leases.get(chunk).map_or(0, |lease| lease.version);
        ensure(state.version >= granted, || {
            format!(
                "the master knows version {} of chunk {chunk}, but had granted version {granted}",
                state.version
            )
        })?;
        ensure(!past.orphans.contains(chunk), || {
            format!("chunk {chunk} was garbage-collected while a file still used it")
        })?;
    }
    Ok(())
}

/// G7: a chunkserver returns what was written to its replica, whatever its disk has done to it.
pub fn reads_return_what_was_written(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Read { server, chunk, offset, bytes } = seen else { return Ok(()) };
    let replica = past.replica(server, *chunk);
    let written = replica.and_then(|replica| {
        let from = (*offset as usize).min(replica.data.len());
        replica.data.get(from..from + bytes.len())
    });
    ensure(written == Some(&bytes[..]), || {
        format!("{server} has returned other data at offset {offset} of chunk {chunk} than were written")
    })
}

/// G8: a chunk that several files share does not change.
pub fn snapshots_do_not_change(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Ordered { server, chunk, .. } = seen else { return Ok(()) };
    let files = past.metadata.chunk(*chunk).map_or(0, |chunk| chunk.files.len());
    ensure(files < 2, || format!("{server} changes chunk {chunk}, which {files} files share"))
}

/// G9: a master that reads a checkpoint knows the same as the one that has written it.
pub fn checkpoints_have_everything(_: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Metadata(metadata) = seen else { return Ok(()) };
    let mut kept = Metadata::default();
    metadata.checkpoint().into_iter().for_each(|record| kept.replay(record));
    let is_same = kept.checkpoint() == metadata.checkpoint() && kept.chunks() == metadata.chunks();
    ensure(is_same, || format!("the master knows {metadata:?}, but its checkpoint has {kept:?}"))
}

/// G10: each lease has a version of its own, and all its replicas have that, so that they refuse mutations of earlier leases. One may
/// have been lost since.
pub fn leases_are_for_current_replicas(past: &Ghost, seen: &Observation) -> Result<(), String> {
    let Observation::Granted { chunk, version, replicas } = seen else { return Ok(()) };
    let last = past.leases.get(chunk).map_or(0, |lease| lease.version);
    let mut known = replicas.iter().filter_map(|server| past.replica(server, *chunk));
    ensure(last < *version && known.all(|replica| replica.version == *version), || {
        format!(
            "the lease of chunk {chunk} has version {version}, which is not above {last} or not on all of {replicas:?}"
        )
    })
}
