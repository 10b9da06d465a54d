//! The file in which a machine's records survive a crash. It has a [ticket](super::shelf::Ticket) for each.

use std::io::{self, ErrorKind};

use stormglass_sim::fs::{self, File};

use super::shelf::{Ticket, number_in, ticket};

const PATH: &str = "journal";
const NEW_PATH: &str = "journal.new";

pub(super) struct Journal {
    file: File,
    length: u64,
    /// Whether the machine has saved a record that is not synced yet.
    pub(super) owes_sync: bool,
}

impl Journal {
    /// Opens the journal. Also returns the numbers of its records up to the first torn one, which are now durable.
    pub(super) async fn open() -> io::Result<(Journal, Vec<usize>)> {
        let bytes = match fs::read(PATH).await {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            result => result?,
        };
        let numbers: Vec<_> = bytes.chunks(size_of::<Ticket>()).map_while(number_in).collect();
        let intact = &bytes[..numbers.len() * size_of::<Ticket>()];
        // After a failed sync, the cache may show records that no later sync would write. So they are copied.
        let file = File::create(NEW_PATH).await?;
        file.write_all_at(intact, 0).await?;
        file.sync_all().await?;
        fs::rename(NEW_PATH, PATH).await?;
        fs::sync_dir(".").await?;
        Ok((Journal { file, length: intact.len() as u64, owes_sync: false }, numbers))
    }

    pub(super) async fn append(&mut self, number: usize) -> io::Result<()> {
        self.file.write_all_at(&ticket(number), self.length).await?;
        self.length += size_of::<Ticket>() as u64;
        Ok(())
    }

    pub(super) async fn sync(&mut self) -> io::Result<()> {
        self.owes_sync = false;
        self.file.sync_data().await
    }
}
