//! Keeps a server that has lost its state from acting as its former self.
//!
//! An empty directory may belong to a new server, or to one whose volume is not mounted. The second has forgotten its
//! votes and acknowledgements, so a quorum that includes it may lose data. A server therefore starts only once it is
//! *admitted*, which it records in its directory.
//!
//! # Founding
//!
//! 1. A server with an empty directory stores a random *token*, and asks the other founders for theirs.
//! 2. If all of them are waiting too, and give the same tokens in two rounds, there was a moment between the rounds at
//!    which no founder had acted. The server stores the tokens as its *roster*, and is admitted.
//! 3. An admitted server answers with its roster. If that has the token of the one who asks, it is admitted too.
//!    Otherwise the cluster was founded with another directory, and the server refuses to start.
//!
//! Silence admits no one, so a server that has lost its state also stays out while those that know it are down.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;
use std::{future, io};

use futures::StreamExt;
use futures::future::LocalBoxFuture;
use futures::stream::FuturesUnordered;
use serde::{Deserialize, Serialize};
use stormglass_sim::net::rpc::{self, Server};
use stormglass_sim::time::{Instant, sleep};
use stormglass_sim::{fs, rand, select};

use crate::requests;
use crate::rsm::{Index, ServerId, Term};
use crate::server_error::ServerError;
use crate::storage::log::{LogError, io_error, replace_file};
use crate::storage::records;

/// The file in a server's directory that has its [`Record`].
const FILE: &str = "stormglass-admission";

/// The timeout of a question to another server.
pub const REPLY: Duration = Duration::from_secs(1);
/// The pause between two attempts to be admitted.
pub const PAUSE: Duration = Duration::from_millis(50);

/// The time after which a founder says for whom it waits.
pub(crate) const PATIENCE: Duration = Duration::from_secs(2);

/// The tokens with which a cluster was founded, by server.
pub type Roster = BTreeMap<ServerId, u64>;

/// Returns whether two rosters are of one founding. One common token is enough, because a server that loses its
/// directory during the founding draws another, which only some founders may see.
pub fn is_same_founding(one: &Roster, other: &Roster) -> bool {
    one == other || one.iter().any(|(id, token)| other.get(id) == Some(token))
}

/// What a server knows of its admission.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Admission {
    /// It is empty if the cluster is older than rosters.
    pub roster: Roster,
    /// The term and the index of the log entry that admitted a server which joined later. A founder has zeros.
    pub entry: (Term, Index),
}

/// The content of [`FILE`]. These two variants are format 1, and another format must add its own after them.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Record {
    Waiting {
        token: u64,
    },
    Admitted {
        admission: Admission,
        /// Whether the server has had a log, whose absence then means that it is lost.
        has_log: bool,
    },
}

/// Asks a server whether it has been admitted.
#[derive(Debug, Serialize, Deserialize)]
struct Founding;

#[derive(Debug, Serialize, Deserialize)]
enum Standing {
    Waiting { id: ServerId, token: u64 },
    Admitted(Roster),
}

requests! { Founding -> Standing; }

/// The servers that are asked before a cluster is founded.
#[derive(Default)]
pub struct Witnesses {
    /// Each of these must answer that it is new.
    pub founders: BTreeMap<ServerId, String>,
    /// These can only object.
    pub others: BTreeMap<ServerId, String>,
    /// A service outside of the cluster.
    pub registry: Option<Registry>,
}

/// Asks a service whether it knows the cluster already, which then cannot be new. Returns `None` without an answer.
pub type Registry = Rc<dyn Fn() -> LocalBoxFuture<'static, Option<bool>>>;

/// A server that needs to be admitted.
#[derive(Debug, Clone, Copy)]
pub struct Applicant<'a> {
    /// Its number.
    pub id: ServerId,
    /// The address at which it answers the others while it waits.
    pub address: &'a str,
    /// The directory of its log.
    pub directory: &'a Path,
}

impl Applicant<'_> {
    /// Returns the server's admission, if it has one.
    ///
    /// # Errors
    /// [`ServerError::LostState`] if the server's log has disappeared, and errors of the disk.
    pub async fn recall(self) -> Result<Option<Admission>, ServerError> {
        Ok(match (read(self.directory).await?, has_log(self.directory).await?) {
            (Some(Record::Admitted { has_log: true, .. }), false) => return Err(self.lost()),
            (Some(Record::Admitted { admission, .. }), _) => Some(admission),
            // Releases before rosters admitted every server.
            (None, true) => Some(Admission::default()),
            (None | Some(Record::Waiting { .. }), _) => None,
        })
    }

    /// Waits until the cluster is founded.
    ///
    /// # Errors
    /// [`ServerError::LostState`] if it was founded without this directory, and errors of the disk and the port.
    pub async fn found(self, witnesses: &Witnesses) -> Result<Admission, ServerError> {
        let agree = async |token| {
            let roster = self.agree(token, witnesses).await?;
            Some(Admission { roster, entry: (0, 0) })
        };
        self.wait(agree).await
    }

    /// Answers the founders as a waiting server until `decide` returns, and stores its decision. `decide` gets the
    /// server's token, and returns `None` if the server has lost its state.
    ///
    /// # Errors
    /// As for [`found`](Self::found).
    pub async fn wait(
        self,
        decide: impl AsyncFnOnce(u64) -> Option<Admission>,
    ) -> Result<Admission, ServerError> {
        self.wait_answering(|server, token| answer_as_new(server, self.id, token), decide).await
    }

    /// Like [`wait`](Self::wait), but `answer` installs the request handlers. It gets the server's token, as `decide` does.
    pub(crate) async fn wait_answering(
        self,
        answer: impl FnOnce(&mut Server, u64),
        decide: impl AsyncFnOnce(u64) -> Option<Admission>,
    ) -> Result<Admission, ServerError> {
        let Applicant { address, directory, .. } = self;
        let mut server =
            Server::bind(address).await.map_err(|error| ServerError::port(address, Err(error)))?;
        let token = match read(directory).await? {
            Some(Record::Waiting { token }) => token,
            _ => rand::random_u64(),
        };
        // A token that was read may be in the page cache only, so it is written in either case.
        write(directory, Record::Waiting { token }).await?;
        answer(&mut server, token);
        let decision = select! {
            closed = server.serve() => return Err(ServerError::port(address, closed)),
            decision = decide(token) => decision,
        };
        let Some(admission) = decision else {
            let path = directory.join(FILE);
            fs::remove_file(&path).await.map_err(io_error("remove", &path))?;
            return Err(self.lost());
        };
        self.admit(admission).await
    }

    /// Stores an admission, and returns it.
    ///
    /// # Errors
    /// Those of the disk.
    pub async fn admit(self, admission: Admission) -> Result<Admission, ServerError> {
        write(self.directory, Record::Admitted { admission: admission.clone(), has_log: false }).await?;
        Ok(admission)
    }

    /// Records that the server has created its log. Returns false if it has not done so yet.
    ///
    /// # Errors
    /// Those of the disk.
    pub async fn note_log(self, admission: &Admission) -> Result<bool, ServerError> {
        let exists = has_log(self.directory).await?;
        if exists && !matches!(read(self.directory).await?, Some(Record::Admitted { has_log: true, .. })) {
            write(self.directory, Record::Admitted { admission: admission.clone(), has_log: true }).await?;
        }
        Ok(exists)
    }

    /// Runs a server that has this admission, and [notes its log](Self::note_log) once there is one.
    ///
    /// # Errors
    /// Those of the server and the disk.
    pub async fn run(
        self,
        admission: &Admission,
        server: impl Future<Output = Result<(), ServerError>>,
    ) -> Result<(), ServerError> {
        let note_log = async {
            while !self.note_log(admission).await? {
                sleep(PAUSE).await;
            }
            future::pending().await
        };
        select! {
            ended = server => ended,
            failed = note_log => failed,
        }
    }

    /// Returns a roster that has `token`, or `None` if the cluster has another.
    async fn agree(self, token: u64, witnesses: &Witnesses) -> Option<Roster> {
        let Witnesses { founders, others, registry } = witnesses;
        let mut is_registered = if registry.is_some() { None } else { Some(false) };
        let own = Roster::from([(self.id, token)]);
        let (mut previous, mut current) = (Roster::new(), own.clone());
        let mut warn_at = Some(Instant::now() + PATIENCE);
        loop {
            let peers = founders.iter().chain(others).filter(|(id, _)| **id != self.id);
            let ask =
                async |(id, address): (&ServerId, &String)| (*id, rpc::call(address, &Founding, REPLY).await);
            let mut replies: FuturesUnordered<_> = peers.map(ask).collect();
            while let Some((asked, reply)) = replies.next().await {
                match reply {
                    Ok(Standing::Admitted(roster)) => {
                        return (roster.get(&self.id) == Some(&token)).then_some(roster);
                    }
                    Ok(Standing::Waiting { id, token }) if id == asked && founders.contains_key(&id) => {
                        current.insert(id, token);
                    }
                    Ok(Standing::Waiting { .. }) | Err(_) => {}
                }
            }
            let silent = founders.iter().filter(|(id, _)| !current.contains_key(id));
            let silent: Vec<&str> = silent.map(|(_, address)| address.as_str()).collect();
            if silent.is_empty() && current == previous {
                match (is_registered, registry) {
                    // The founders may be registered at any moment after they are admitted, so they are asked again.
                    (None, Some(ask)) => is_registered = ask().await,
                    (is_registered, _) => return (is_registered == Some(false)).then_some(current),
                }
                sleep(PAUSE).await;
            }
            if silent.is_empty() {
                previous = std::mem::replace(&mut current, own.clone());
                continue;
            }
            if warn_at.take_if(|at| *at <= Instant::now()).is_some() {
                tracing::warn!(
                    "{} has no data, so this server waits for {}: a cluster is founded only when all its servers are new",
                    self.directory.display(),
                    silent.join(", ")
                );
            }
            sleep(PAUSE).await;
        }
    }

    fn lost(self) -> ServerError {
        ServerError::LostState { directory: self.directory.to_owned() }
    }
}

/// Lets a server that has not acted yet answer the founders.
pub fn answer_as_new(server: &mut Server, id: ServerId, token: u64) {
    server.on(move |_, Founding| future::ready(Standing::Waiting { id, token }));
}

/// Lets a running server, whose log is in `directory`, answer those that wait to be admitted.
pub fn answer(server: &mut Server, directory: &Path) {
    let directory = PathBuf::from(directory);
    server.on_maybe(move |_, Founding| {
        let directory = directory.clone();
        async move {
            Some(Standing::Admitted(match read(&directory).await.ok()? {
                Some(Record::Admitted { admission, .. }) => admission.roster,
                Some(Record::Waiting { .. }) | None => Roster::new(),
            }))
        }
    });
}

/// Returns whether a directory has a log or a snapshot. Other files, such as `.gitkeep`, say nothing.
async fn has_log(directory: &Path) -> Result<bool, LogError> {
    match fs::read_dir(directory).await {
        Ok(entries) => {
            Ok(entries.iter().any(|it| it.name.starts_with("log") || it.name.starts_with("snapshot")))
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(error) => Err(io_error("list", directory)(error)),
    }
}

pub(crate) async fn read(directory: &Path) -> Result<Option<Record>, LogError> {
    let path = directory.join(FILE);
    let bytes = match fs::read(&path).await {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        read => read.map_err(io_error("read", &path))?,
    };
    records::decode_one(&bytes).map(Some).map_err(|source| LogError::Content { path, source })
}

pub(crate) async fn write(directory: &Path, record: Record) -> Result<(), LogError> {
    fs::create_dir_all(directory).await.map_err(io_error("create the directory", directory))?;
    replace_file(directory, FILE, [record], &[]).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::encoding::decode;

    #[test]
    fn records_of_format_1_open() {
        assert_eq!(decode(&[0, 7]), Ok(Record::Waiting { token: 7 }));
        let admission = Admission { roster: Roster::from([(1, 7), (2, 9)]), entry: (3, 4) };
        assert_eq!(decode(&[1, 2, 1, 7, 2, 9, 3, 4, 1]), Ok(Record::Admitted { admission, has_log: true }));
    }
}
