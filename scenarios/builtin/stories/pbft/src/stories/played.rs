//! The replicas that a story plays itself, with their keys, so that it knows each message that the remaining one must send.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_pbft::bugs::Bug;
use stormglass_pbft::message::{Batch, Message, Packet, Phase, Prepared, Signed, Status, Vote};
use stormglass_pbft::protocol::Settings;
use stormglass_pbft::server;
use stormglass_signature as signature;
use stormglass_signature::{Digest, SecretKey};
use stormglass_sim::NodeId;
use stormglass_sim::net::rpc;
use stormglass_sim::task::spawn;
use stormglass_sim::time::sleep;

/// The index of the only real replica.
pub(super) const REAL: u32 = 1;

/// After how many batches there is a checkpoint.
pub(super) const EVERY: u64 = 3;

/// The time after which a replica that does not have to wait has answered, also if it writes to its disk.
const ANSWER: Duration = Duration::from_millis(20);

/// What one of the others has got since the last look.
#[derive(Clone, Default)]
pub(super) struct Got {
    pub(super) messages: Vec<Message>,
    /// Messages that the real replica sends from time to time.
    pub(super) statuses: Vec<Status>,
    pub(super) requests: usize,
}

/// A group of four, of which three are played.
pub(super) struct Others {
    pub(super) stage: Stage,
    pub(super) real: NodeId,
    pub(super) settings: Settings,
    addresses: Vec<String>,
    keys: Vec<SecretKey>,
    got: Rc<RefCell<Vec<Got>>>,
}

impl Others {
    /// Starts the real replica. It is not observed, since it is the only honest one that an observer would see.
    pub(super) fn new(stage: &Stage) -> Others {
        let keys: Vec<SecretKey> = (0..4).map(SecretKey::simulated).collect();
        let settings = Settings {
            checkpoint_every: EVERY,
            bugs: kit::planted_bugs::<Bug>(stage),
            ..Settings::new(keys.iter().map(SecretKey::public))
        };
        let host = |id| if id == REAL { "replica" } else { "others" };
        let addresses: Vec<String> = (0..4).map(|id| format!("{}:{}", host(id), 7000 + id)).collect();
        let config =
            server::Config::new(addresses.clone(), REAL, keys[REAL as usize].clone(), settings.clone());
        // Some logs are compacted after a few records.
        let compact_after = [1000, 1 << 20][stage.world().stream("log").below(2) as usize];
        let config = server::Config { compact_after, ..config };
        let real = kit::start_server(stage.world(), "replica", config, server::run);
        let got = Rc::new(RefCell::new(vec![Got::default(); 4]));
        Others { stage: stage.clone(), real, settings, addresses, keys, got }
    }

    /// Begins to listen as all others, on this host.
    pub(super) async fn listen(&self) {
        for (id, address) in self.addresses.iter().enumerate().filter(|(id, _)| *id != REAL as usize) {
            let mut server = rpc::Server::bind(&**address).await.expect("no other program listens here");
            let got = self.got.clone();
            server.on_maybe(move |_, Packet(messages)| {
                let got = &mut got.borrow_mut()[id];
                for message in messages {
                    match message {
                        Message::Status(status) => got.statuses.push(status),
                        Message::Request(_) => got.requests += 1,
                        message => got.messages.push(message),
                    }
                }
                async { None }
            });
            drop(spawn(server.serve()));
        }
    }

    /// Returns the address of the real replica.
    pub(super) fn address(&self) -> &str {
        &self.addresses[REAL as usize]
    }

    /// Signs a value as any replica.
    pub(super) fn sign<T: signature::Signed>(&self, by: u32, value: T) -> Signed<T> {
        Signed::new(by, &self.keys[by as usize], value)
    }

    /// Signs a value as several replicas.
    pub(super) fn sign_all<T: signature::Signed + Clone>(&self, by: &[u32], value: &T) -> Vec<Signed<T>> {
        by.iter().map(|by| self.sign(*by, value.clone())).collect()
    }

    /// Returns the proof that a batch was prepared in a view, by the votes of these backups.
    pub(super) fn prepared(&self, view: u64, seq: u64, batch: &Batch, by: &[u32]) -> Prepared {
        let vote = Vote { phase: Phase::PrePrepare, view, seq, digest: Digest::of(batch) };
        let prepares = self.sign_all(by, &Vote { phase: Phase::Prepare, ..vote });
        Prepared { pre_prepare: self.sign(self.settings.primary(view), vote), prepares, batch: batch.clone() }
    }

    /// Sends messages to the real replica together.
    pub(super) fn send(&self, messages: Vec<Message>) {
        let (packet, address) = (Packet(messages), self.address().to_owned());
        drop(spawn(async move { rpc::call(address, &packet, ANSWER).await }));
    }

    /// Returns what the others have got since the last call.
    pub(super) fn take(&self) -> Vec<Got> {
        std::mem::replace(&mut *self.got.borrow_mut(), vec![Got::default(); 4])
    }

    /// Checks that each of the others has got exactly these messages.
    pub(super) async fn expect(&self, when: &str, expected: &[Message]) {
        self.expect_each(when, |_| expected).await;
    }

    /// Sends messages that must have no effect.
    pub(super) async fn refuses(&self, what: &str, messages: Vec<Message>) {
        self.send(messages);
        self.expect(what, &[]).await;
    }

    /// Asks as replica `from`, which alone must get exactly these messages.
    pub(super) async fn ask(&self, when: &str, status: Status, expected: &[Message]) {
        self.send(vec![Message::Status(status)]);
        self.expect_each(when, |id| if id == status.from { expected } else { &[] }).await;
    }

    async fn expect_each<'a>(&self, when: &str, expected: impl Fn(u32) -> &'a [Message]) {
        sleep(ANSWER).await;
        for (id, got) in (0..).zip(self.take()).filter(|(id, _)| *id != REAL) {
            let (got, expected) = (got.messages, expected(id));
            self.stage.claim(got == expected, "a replica says exactly what is its turn", || {
                let list =
                    |all: &[Message]| all.iter().map(ToString::to_string).collect::<Vec<_>>().join("; ");
                let is_same = if list(&got) == list(expected) { ", which differ in details" } else { "" };
                format!("{when}, replica {id} got [{}]; expected: [{}]{is_same}", list(&got), list(expected))
            });
        }
    }
}
