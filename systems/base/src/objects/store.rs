//! The committed state, and the part of it that another server lacks.

use super::message::{Stamped, Store, Version};

impl Store {
    /// Executes the next update.
    pub fn apply(&mut self, update: Version) {
        let Version { number, id, key, value } = update;
        self.committed = number;
        self.objects.insert(key, Stamped { version: number, value });
        self.clients.insert(id.session, Stamped { version: number, value: id.number });
    }

    /// Returns the effect of the updates after this one.
    pub fn since(&self, after: u64) -> Store {
        let objects = self.objects.iter().filter(|(_, object)| object.version > after);
        let clients = self.clients.iter().filter(|(_, last)| last.version > after);
        Store {
            committed: self.committed,
            objects: objects.map(|(key, object)| (key.clone(), object.clone())).collect(),
            clients: clients.map(|(client, last)| (*client, last.clone())).collect(),
        }
    }

    /// Adds the effect of later updates.
    pub fn merge(&mut self, later: Store) {
        self.committed = later.committed;
        self.objects.extend(later.objects);
        self.clients.extend(later.clients);
    }
}
