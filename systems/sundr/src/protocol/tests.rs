//! Users and a server that exchange messages without a network.

use std::collections::BTreeMap;

use super::*;
use crate::message::{
    Change, Commit, Entry, File, Inode, Principal, Put, Signed, Structure, Table, Update, Versions,
};

struct World {
    settings: Settings,
    server: Server,
    users: Vec<User>,
}

fn world(users: u32) -> World {
    let keys: Vec<SecretKey> = (0..users.into()).map(SecretKey::simulated).collect();
    let settings = Settings {
        users: keys.iter().map(SecretKey::public).collect(),
        groups: vec![(0..users).collect()],
        bugs: Bugs::NONE,
    };
    let users = (0..).zip(keys).map(|(id, key)| User::new(id, key, settings.clone())).collect();
    World { server: Server::new(settings.clone()), settings, users }
}

impl World {
    /// Lets a user announce a change of a file of the group, or nothing.
    fn announce(&mut self, user: usize, name: Option<&str>) -> (Signed<Certificate>, Versions) {
        let inode = block(&Inode { blocks: Vec::new() });
        let file = |name: &str| File { owner: Principal::Group(0), name: name.to_owned() };
        let change = name.map(|name| Change { file: file(name), inode: Digest::of(&inode) });
        self.server.put(Put(vec![inode]));
        let certificate = self.users[user].announce(change.into_iter().collect());
        let told = self.server.update(&Update(certificate.clone())).reply;
        (certificate, told)
    }

    /// Lets a user sign an operation, and returns the message that ends it.
    fn sign(
        &mut self,
        user: usize,
        certificate: &Signed<Certificate>,
        told: Versions,
    ) -> Result<Commit, Alarm> {
        let view = self.users[user].accept(&certificate.value, told)?;
        let owner = Principal::Group(0);
        let mut table = self.table(&view);
        apply(&mut table, owner, certificate.by, &certificate.value);
        let changes = !certificate.value.changes.is_empty();
        let tables: BTreeMap<_, _> = changes.then(|| (owner, block(&table))).into_iter().collect();
        Ok(self.users[user].sign(&view, tables))
    }

    fn table(&self, view: &View) -> Table {
        let (owner, handle) = (Principal::Group(0), view.handle(Principal::Group(0)));
        let signed = self.server.get(&[handle.table]).remove(0);
        let mut table = signed.and_then(|table| content(&table)).unwrap_or_default();
        view.complete(owner, handle, &mut table);
        table
    }

    fn operate(&mut self, user: usize, name: Option<&str>) -> Result<Signed<Structure>, Alarm> {
        let (certificate, told) = self.announce(user, name);
        let commit = self.sign(user, &certificate, told)?;
        assert!(self.server.commit(&commit).reply);
        Ok(commit.structure)
    }

    /// Returns the names of the files that a user sees, and whether they are pending.
    fn list(&mut self, user: usize) -> Vec<(String, bool)> {
        let (certificate, told) = self.announce(user, None);
        let view = self.users[user].accept(&certificate.value, told).unwrap();
        let table = self.table(&view);
        table.into_iter().map(|(name, entry)| (name, view.is_pending(&entry))).collect()
    }
}

#[test]
fn concurrent_changes_of_one_table_are_both_kept() {
    let mut world = world(4);
    let (first, told) = world.announce(0, Some("a"));
    let (second, told_second) = world.announce(1, Some("b"));
    let commit = world.sign(1, &second, told_second).unwrap();
    assert!(world.server.commit(&commit).reply, "it does not wait for the first");
    assert_eq!(world.list(2), [("a".to_owned(), true), ("b".to_owned(), false)]);

    let commit = world.sign(0, &first, told).unwrap();
    assert!(world.server.commit(&commit).reply);
    assert!(world.server.commit(&commit).reply, "a copy is answered like the original");
    assert_eq!(world.list(3), [("a".to_owned(), false), ("b".to_owned(), false)]);
    // A reader that waits learns that the change is signed from the same announcement.
    let waiting = world.users[2].unfinished().unwrap().clone();
    let told = world.server.update(&Update(waiting.clone())).reply;
    assert!(world.users[2].accept(&waiting.value, told).unwrap().versions().pending.is_empty());
}

#[test]
fn a_restarted_server_and_user_know_what_they_said() {
    use stormglass_base::storage::journal::Logged;
    let mut world = world(2);
    world.operate(0, Some("a")).unwrap();
    let (certificate, told) = world.announce(1, Some("b"));
    let mut server = Server::new(world.settings.clone());
    world.server.snapshot().into_iter().for_each(|record| server.replay(record));
    world.server = server;
    assert_eq!(world.server.update(&Update(certificate.clone())).reply, told);

    let mut user = User::new(1, SecretKey::simulated(1), world.settings.clone());
    world.users[1].snapshot().into_iter().for_each(|record| user.replay(record));
    assert_eq!(user.unfinished(), Some(&certificate));
    world.users[1] = user;
    let commit = world.sign(1, &certificate, told).unwrap();
    assert!(world.server.commit(&commit).reply);
    assert_eq!(world.users[1].unfinished(), None);
}

#[test]
fn lies_are_noticed() {
    let mut world = world(3);
    let old = world.operate(0, Some("a")).unwrap();
    world.operate(1, Some("b")).unwrap();
    world.operate(0, Some("c")).unwrap();
    let (certificate, told) = world.announce(0, None);
    let accept = |told: Versions| world.users[0].accept(&certificate.value, told).map(|_| ());
    assert_eq!(accept(told.clone()), Ok(()));

    let mut rolled_back = told.clone();
    rolled_back.structures.insert(0, old.clone());
    assert_eq!(accept(rolled_back), Err(Alarm::OwnVersion));
    let mut concealed = told.clone();
    concealed.structures.remove(&1);
    assert!(matches!(accept(concealed), Err(Alarm::Fork(..))));
    let mut combined = told.clone();
    let structure = &mut combined.structures.get_mut(&0).unwrap().value;
    structure.handles = old.value.handles;
    assert_eq!(accept(combined), Err(Alarm::Forged(0)));
    let mut forged = told;
    forged.structures.get_mut(&1).unwrap().by = 2;
    assert_eq!(accept(forged), Err(Alarm::Forged(1)));
}

#[test]
fn histories_that_have_parted_are_noticed_when_they_meet() {
    let mut world = world(3);
    world.operate(0, Some("a")).unwrap();
    let mut apart = World {
        settings: world.settings.clone(),
        server: Server::new(world.settings.clone()),
        users: vec![
            User::new(0, SecretKey::simulated(0), world.settings.clone()),
            User::new(1, SecretKey::simulated(1), world.settings.clone()),
        ],
    };
    let other = apart.operate(1, Some("b")).unwrap();
    assert!(matches!(world.users[0].hear(other.clone()), Err(Alarm::Fork(..))), "users talk");

    let (certificate, mut told) = world.announce(2, None);
    told.structures.insert(1, other);
    let joined = world.users[2].accept(&certificate.value, told).map(|_| ());
    assert!(matches!(joined, Err(Alarm::Fork(..))), "a third user sees both");
}

#[test]
fn the_server_refuses_what_users_would_take_for_its_lies() {
    let mut world = world(2);
    let foreign = File { owner: Principal::User(1), name: "diary".to_owned() };
    let inode = block(&Inode { blocks: Vec::new() });
    let change = Change { file: foreign, inode: Digest::of(&inode) };
    let certificate = world.users[0].announce(vec![change.clone()]);
    world.server.update(&Update(certificate.clone()));
    assert_eq!(world.operate(1, None).map(|structure| structure.value.version.position()), Ok(1));
    world.server.put(Put(vec![inode]));
    world.server.update(&Update(certificate));
    assert_eq!(world.operate(1, None).map(|structure| structure.value.version.position()), Ok(2));
}

#[test]
fn the_server_refuses_tables_that_others_could_not_read() {
    let missing = Entry { user: 0, number: 1, inode: Digest::default() };
    for table in [Block::from_static(&[0xff]), block(&Table::from([("a".to_owned(), missing)]))] {
        let mut world = world(2);
        let (certificate, told) = world.announce(0, Some("a"));
        let view = world.users[0].accept(&certificate.value, told).unwrap();
        let commit = world.users[0].sign(&view, [(Principal::Group(0), table)].into());
        assert!(!world.server.commit(&commit).reply);
    }
}

#[test]
fn the_server_keeps_no_block_that_its_log_lacks() {
    let mut world = world(1);
    let structure = world.operate(0, Some("a")).unwrap();
    let smuggled = block(&"no table");
    let effects = world.server.commit(&Commit { structure, tables: vec![smuggled.clone()] });
    assert!(effects.records.is_empty());
    assert_eq!(world.server.get(&[Digest::of(&smuggled)]), [None]);
}
