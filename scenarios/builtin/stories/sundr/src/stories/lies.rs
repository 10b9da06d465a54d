//! How the server lies. It tells different histories to different users, and keeps each of them up as long as it can: a history that has
//! parted is one lie, however many replies follow from it.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use stormglass_kit::values;
use stormglass_signature::Digest;
use stormglass_sundr::message::{
    Block, Certificate, Entry, Handle, Inode, Pending, Principal, Reply, Signed, Structure, Table, Version,
    Versions,
};
use stormglass_sundr::protocol::{Consistency, Settings, block};

use super::mistakes::{Liar, Mistake, OF_CERTIFICATES, OF_STRUCTURES, OF_VERSIONS};

/// A lying server: what it tells to whom. Clones are the same.
#[derive(Clone)]
pub(super) struct Forger(Rc<RefCell<State>>);

struct State {
    settings: Settings,
    /// A user who conspires with the server.
    accomplice: Liar,
    /// The histories that the server tells.
    histories: Vec<Consistency>,
    /// Which of them a user is told, if not the first.
    told: BTreeMap<u32, usize>,
    /// All structures that users have signed.
    signed: Vec<Signed<Structure>>,
    /// How many operations the server lets end before it falsifies replies: so many that users have something to lose.
    honest: usize,
    /// Blocks that the honest part of the server may lack: forged ones, and the tables of other histories.
    forged: BTreeMap<Digest, Block>,
}

impl Forger {
    pub(super) fn new(settings: Settings, accomplice: Liar, honest: usize) -> Forger {
        Forger(Rc::new(RefCell::new(State {
            settings,
            accomplice,
            histories: vec![Consistency::default()],
            told: BTreeMap::new(),
            signed: Vec::new(),
            honest,
            forged: BTreeMap::new(),
        })))
    }

    /// Returns what an honest server would reply in the history that the user is told.
    pub(super) fn truth(&self, reply: Reply) -> Reply {
        let state = &mut *self.0.borrow_mut();
        match reply {
            Reply::Versions(update, _) => {
                let history = &mut state.histories[state.told.get(&update.0.by).copied().unwrap_or(0)];
                let (versions, _) = history.update(&state.settings, &update.0);
                Reply::Versions(update, versions)
            }
            Reply::Committed(commit, _) => {
                let history =
                    &mut state.histories[state.told.get(&commit.structure.by).copied().unwrap_or(0)];
                let (is_done, _) = history.commit(&state.settings, &commit.structure);
                state.signed.push(commit.structure.clone());
                state.forged.extend(commit.tables.iter().map(|table| (Digest::of(table), table.clone())));
                Reply::Committed(commit, is_done)
            }
            Reply::Blocks(get, blocks) => {
                let forged = get.0.iter().map(|digest| state.forged.get(digest).cloned());
                let blocks = blocks.into_iter().zip(forged).map(|(block, forged)| block.or(forged)).collect();
                Reply::Blocks(get, blocks)
            }
        }
    }

    /// Tells these users a history of their own from now on. The others no longer learn what they do.
    pub(super) fn part(&self, users: &BTreeSet<u32>) {
        self.0.borrow_mut().part(users);
    }

    /// Returns a false version of a reply, and what is false about it. `way` decides between several.
    pub(super) fn falsify(&self, reply: &Reply, way: u64) -> Option<(Reply, String)> {
        let state = &mut *self.0.borrow_mut();
        if state.signed.len() < state.honest {
            return None;
        }
        match reply {
            Reply::Versions(update, versions) => {
                let reads = update.0.value.changes.is_empty();
                let (versions, text) = state.versions(update.0.by, reads, versions, way)?;
                Some((Reply::Versions(update.clone(), versions), text))
            }
            Reply::Committed(commit, is_done) => {
                let text = format!("says {} of {}", !is_done, commit.structure.value.version);
                Some((Reply::Committed(commit.clone(), !is_done), text))
            }
            Reply::Blocks(get, blocks) => {
                let count = blocks.len();
                let (blocks, text) = match way % 4 {
                    0 => (vec![None; count], format!("has lost {count} blocks")),
                    1 => (blocks[..count - 1].to_vec(), format!("returns one block less than {count}")),
                    _ => (
                        vec![Some(Block::from_static(b"false")); count],
                        format!("returns {count} false blocks"),
                    ),
                };
                Some((Reply::Blocks(get.clone(), blocks), text))
            }
        }
    }
}

impl State {
    fn part(&mut self, users: &BTreeSet<u32>) {
        let Some(first) = users.first() else { return };
        let old = self.told.get(first).copied().unwrap_or(0);
        self.histories.push(self.histories[old].clone());
        self.histories[old].now.pending.retain(|pending| !users.contains(&pending.version.user));
        let new = self.histories.len() - 1;
        self.told.extend(users.iter().map(|user| (*user, new)));
    }

    /// Returns a false history for a user.
    fn versions(
        &mut self,
        user: u32,
        reads: bool,
        versions: &Versions,
        way: u64,
    ) -> Option<(Versions, String)> {
        let mut versions = versions.clone();
        // Some matter only to readers.
        let kinds: &[u64] = if reads { &[0, 1, 2, 3, 4, 4, 5, 5, 6, 7] } else { &[0, 1, 2, 3, 6, 7] };
        let (kind, way) = (kinds[way as usize % kinds.len()], way / 60);
        let text = match kind {
            0 => {
                let others = (0..self.accomplice.user).filter(|other| way >> other & 1 == 1);
                let users: BTreeSet<u32> = others.chain([user]).collect();
                self.part(&users);
                format!("keeps users {users:?} apart from the others from now on")
            }
            1 => {
                self.told.insert(user, way as usize % self.histories.len());
                format!("tells user {user} history {} from now on", self.told[&user])
            }
            2 => {
                let newest = self.signed.iter().map(|structure| (structure.by, structure.clone()));
                versions.structures.extend(newest);
                versions.pending.clear();
                "joins all histories".to_owned()
            }
            3 => {
                let old = self.signed.get(way as usize % self.signed.len().max(1))?.clone();
                let text = format!("shows {} as the last of its user", old.value.version);
                versions.structures.insert(old.by, old);
                text
            }
            4 => {
                for shown in versions.structures.values_mut().filter(|shown| shown.by != user) {
                    let old = self.signed.iter().find(|old| old.by == shown.by)?;
                    shown.value.handles = old.value.handles.clone();
                    shown.signature = old.signature;
                }
                "shows the first files of the others with their last versions".to_owned()
            }
            5 => {
                self.conspire(&mut versions);
                format!("lets user {} change all files", self.accomplice.user)
            }
            6 => {
                let mistakes: Vec<Mistake> = OF_CERTIFICATES.into_iter().chain(OF_VERSIONS).collect();
                let mistake = mistakes[way as usize % mistakes.len()];
                let certificate = self.accomplice.certificate(None, Digest::default(), Some(mistake));
                let version = self.accomplice.version(&certificate.value, &versions, Some(mistake));
                versions.pending.push(Pending { certificate, version });
                format!("shows a wrong announcement: {mistake:?}")
            }
            _ => {
                let mistake = OF_STRUCTURES[way as usize % OF_STRUCTURES.len()];
                let certificate = self.accomplice.certificate(None, Digest::default(), None);
                let version = self.accomplice.version(&certificate.value, &versions, Some(mistake));
                let end =
                    self.accomplice.structure(&self.settings, version, Digest::default(), Some(mistake));
                versions.structures.insert(self.accomplice.user, end);
                format!("shows a wrong operation: {mistake:?}")
            }
        };
        Some((versions, text))
    }

    /// Adds an operation of the accomplice, who changes all files of the others.
    fn conspire(&mut self, versions: &mut Versions) {
        let Liar { user, key } = &self.accomplice;
        let content = Block::from_static(b"forged");
        let inode = block(&Inode { blocks: vec![Digest::of(&content)] });
        let entry = Entry { user: *user, number: 1, inode: Digest::of(&inode) };
        let table: Table = values::KEYS.iter().map(|name| ((*name).to_owned(), entry)).collect();
        let table = block(&table);
        let certificate = Certificate { number: 1, previous: Digest::default(), changes: Vec::new() };
        let mut seen = versions.latest();
        seen.remove(user);
        let version = Version { user: *user, number: 1, certificate: Digest::of(&certificate), seen };
        let handle = Handle { position: version.position(), table: Digest::of(&table) };
        let owners = (0..*user).map(Principal::User).chain([Principal::Group(0)]);
        let structure = Structure { version, handles: owners.map(|owner| (owner, handle)).collect() };
        versions.structures.insert(*user, self.settings.sign(key, structure));
        self.forged.extend([content, inode, table].map(|block| (Digest::of(&block), block)));
    }
}
