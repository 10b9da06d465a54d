//! Snapshots: the server's own, which compact its log, and those received from a leader (§7, Figure 13).

use super::effects::{HardState, Persist, Restore};
use super::progress::Mode;
use super::raft::Raft;
use crate::bugs::Bug;
use crate::message::{Index, InstallSnapshot, Installed, ServerId, SnapshotMeta, Term};
use crate::spec::Observation;

/// A snapshot that is being received.
///
/// Two servers may encode the same state differently. So a transfer continues only with chunks of the same
/// sender.
#[derive(Debug)]
pub(super) struct IncomingSnapshot {
    from: ServerId,
    meta: SnapshotMeta,
    total: u64,
    /// The offset of the next chunk.
    next: u64,
}

impl Raft {
    /// Returns what a snapshot of the state machine as of `index` replaces, to be stored with it.
    ///
    /// `None` if the entry is compacted or was not handed out yet; also if the server was added later and has
    /// not yet received a configuration, since the founders' is not in the log.
    pub fn snapshot_meta(&self, index: Index) -> Option<SnapshotMeta> {
        let last_term = self.log.term_at(index).filter(|_| index <= self.handed_out)?;
        let latest = &self.membership.at(index).1;
        if latest.voters.is_empty() {
            return None;
        }
        let is_forgotten = self.config.bugs.has(Bug::SnapshotForgetsConfig);
        let config = if is_forgotten { self.membership.oldest() } else { latest };
        Some(SnapshotMeta { last_index: index, last_term, config: config.clone() })
    }

    /// The server's own snapshot is on disk: removes the entries that it replaces.
    pub(super) fn on_own_snapshot(&mut self, meta: SnapshotMeta, length: u64) {
        let index = meta.last_index;
        let is_known = self.log.term_at(index) == Some(meta.last_term);
        if index <= self.log.base_index() || index > self.handed_out || !is_known {
            // A leader's later snapshot was installed meanwhile.
            self.out.persist.push(Persist::Overtaken(index));
            return;
        }
        self.log.compact(index, meta.last_term);
        self.membership.compact(index);
        (self.snapshot, self.snapshot_length) = (meta, length);
        self.out.persist.push(Persist::Compact(index));
        self.observe(|server, _| Observation::Compacted { server, index });
    }

    /// InstallSnapshot RPC, receiver implementation (Figure 13).
    pub(super) fn on_install_snapshot(&mut self, from: ServerId, request: InstallSnapshot) -> Installed {
        let (round, last_index) = (request.round, request.meta.last_index);
        let next = self.accepts_leader(from, request.term).then(|| self.receive_chunk(from, request));
        Installed { term: self.hard_state.term, last_index, next, round }
    }

    /// Writes a chunk, and installs the snapshot after the last one. Returns the offset of the next chunk, or
    /// the total length if none is needed.
    fn receive_chunk(&mut self, from: ServerId, request: InstallSnapshot) -> u64 {
        let InstallSnapshot { total, offset, .. } = request;
        let is_old = request.meta.last_index <= self.commit_index;
        if is_old && !self.config.bugs.has(Bug::StaleSnapshotAccepted) {
            return total;
        }
        if !self.continues_incoming(from, &request) {
            if offset != 0 {
                return 0;
            }
            self.incoming = Some(IncomingSnapshot { from, meta: request.meta, total, next: 0 });
        }
        let Some(incoming) = &mut self.incoming else { return 0 };
        if offset != incoming.next {
            return incoming.next;
        }
        incoming.next = offset.saturating_add(request.chunk.len() as u64);
        let (meta, total, next) = (incoming.meta.clone(), incoming.total, incoming.next);
        let chunk = Persist::Chunk { meta: meta.clone(), total, offset, bytes: request.chunk };
        self.out.persist.push(chunk);
        if next >= total {
            self.incoming = None;
            self.install_snapshot(meta, total);
        }
        next.min(total)
    }

    fn continues_incoming(&self, from: ServerId, request: &InstallSnapshot) -> bool {
        self.incoming.as_ref().is_some_and(|incoming| {
            let is_same =
                incoming.from == from && incoming.meta == request.meta && incoming.total == request.total;
            is_same || self.config.bugs.has(Bug::MixesChunks)
        })
    }

    /// Steps 5 to 8: the snapshot is complete and replaces the log, or its beginning.
    fn install_snapshot(&mut self, meta: SnapshotMeta, total: u64) {
        let (index, term) = (meta.last_index, meta.last_term);
        let keep_suffix = self.suffix_follows(index, term);
        self.out.persist.push(Persist::Install { meta: meta.clone(), keep_suffix });
        if keep_suffix {
            self.log.compact(index, term);
            self.membership.install(index, meta.config.clone());
        } else {
            self.log.reset(index, term);
            self.membership.reset(index, meta.config.clone());
        }
        (self.snapshot, self.snapshot_length) = (meta.clone(), total);
        self.durable_index = self.durable_index.min(self.log.last_index());
        self.handed_out = self.handed_out.max(index);
        self.applied = self.applied.max(index);
        self.out.restore = Some(Restore(meta));
        self.observe(|server, _| Observation::Installed { server, index, term, keep_suffix });
        self.on_configuration_changed();
        if index > self.commit_index {
            self.set_commit_index(index);
        }
        if self.config.bugs.has(Bug::SnapshotLowersTerm) && term < self.hard_state.term {
            self.hard_state = HardState { term, voted_for: None };
        }
    }

    /// Step 6: returns whether the entries after the snapshot may stay, because the log has the snapshot's
    /// last entry.
    fn suffix_follows(&self, index: Index, term: Term) -> bool {
        let keeps_any = self.config.bugs.has(Bug::KeepsConflictingSuffix);
        self.log.term_at(index) == Some(term) || keeps_any && self.log.last_index() > index
    }

    /// A follower reports how much of the snapshot it has.
    pub(super) fn on_installed(&mut self, from: ServerId, reply: &Installed) {
        if reply.term < self.hard_state.term {
            return;
        }
        // A refusal was sent when the follower was in an earlier term of its own.
        let Some(next) = reply.next else { return };
        let (total, last_index) = (self.snapshot_length, self.log.last_index());
        let Some(leader_state) = self.leader_state.as_deref_mut() else { return };
        let Some(progress) = leader_state.peers.get_mut(&from) else { return };
        // A reply that asks for the chunk being sent is a late one.
        if let Mode::Snapshot { last_index: sent, offset, waiting } = &mut progress.mode
            && *sent == reply.last_index
            && (*offset != next || next >= total)
        {
            (*offset, *waiting) = (next.min(total), false);
            if next >= total {
                progress.match_index = progress.match_index.max(reply.last_index.min(last_index));
                progress.matched_in = leader_state.round;
                progress.become_replicate();
                self.advance_commit_index();
                self.continue_transfer(from);
            }
        }
        self.on_round_answered(from, reply.round);
        self.replicate(from);
    }
}
