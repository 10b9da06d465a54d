//! The server and the users of a story.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::outgoing::Outgoing;
use stormglass_base::retry::Retry;
use stormglass_harness::Stage;
use stormglass_harness::lies::Lies;
use stormglass_kit as kit;
use stormglass_kit::values;
use stormglass_signature::SecretKey;
use stormglass_sim::NodeId;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;
use stormglass_sundr::bugs::Bug;
use stormglass_sundr::client::{Client, Config, Error, Exchanges};
use stormglass_sundr::message::{File, Principal, Reply};
use stormglass_sundr::protocol::Settings;
use stormglass_sundr::server;
use stormglass_sundr::spec::{self, Ghost, Observation, Probe};

use super::lies::Forger;
use super::mistakes::Liar;

/// The mean time between two talks of a user.
pub(super) const TALKS: Duration = Duration::from_secs(1);

/// The processes of one run.
#[derive(Clone)]
pub(super) struct Cluster {
    pub(super) stage: Stage,
    pub(super) probe: Probe,
    pub(super) server: NodeId,
    pub(super) users: Vec<NodeId>,
    work: Vec<Rc<Work>>,
    settings: Settings,
}

/// What a user has to do. It survives a crash of the client.
struct Work {
    name: String,
    config: Config,
    stage: Stage,
    /// The number of users, and of names of files.
    users: u32,
    names: u64,
    left: Cell<u64>,
    written: Cell<u64>,
    operation: RefCell<Option<String>>,
}

impl Cluster {
    /// Starts an honest server and users. All properties of `spec` are checked after every step, and the history of all users at the end.
    pub(super) fn new(stage: &Stage, users: u32) -> Cluster {
        Cluster::with_rest(stage, users, TALKS, 5000)
    }

    /// Starts an honest server that compacts its log after this many bytes, and users who talk so often.
    pub(super) fn with_rest(stage: &Stage, users: u32, talks: Duration, compact_after: u64) -> Cluster {
        let probe = kit::observer(stage);
        kit::check_history(stage, &probe, spec::fetch_modify_consistent);
        let config = server::Config { compact_after, ..server::Config::new(settings(stage, users)) };
        Cluster::start(stage, users, talks, probe, config)
    }

    /// Starts a server that lies as the seed says.
    pub(super) fn with_lies(stage: &Stage, users: u32) -> Cluster {
        // Old replies are soon noticed, and hide what else could go wrong.
        let draw = if stage.world().stream("lies").below(4) == 0 { Lies::draw } else { Lies::draw_false };
        let lies = draw(stage, &["server".to_owned()], 1);
        let (cluster, _) = Cluster::with_forger(stage, users, |forger| {
            let falsify = forger.clone();
            let liar = lies.liar("server", move |_, reply, way| falsify.falsify(reply, way));
            Outgoing::replaced(move |to, reply| liar.send(to, forger.truth(reply)))
        });
        cluster
    }

    /// Starts a server that lies as the story says.
    pub(super) fn with_forger(
        stage: &Stage,
        users: u32,
        outgoing: impl FnOnce(Forger) -> Outgoing<Reply>,
    ) -> (Cluster, Forger) {
        let probe = kit::observer(stage);
        kit::check_history(stage, &probe, spec::fork_consistent);
        // One user more conspires with the server.
        let honest = stage.world().stream("first lie").below(20) as usize;
        let forger = Forger::new(settings(stage, users), Liar { user: users, key: key(users) }, honest);
        let outgoing = outgoing(forger.clone());
        let config = server::Config::new(settings(stage, users));
        let config = server::Config { compact_after: 5000, outgoing, ..config };
        let cluster = Cluster::start(stage, users, TALKS, probe, config);
        cluster.probe.observe(|| Observation::Lies);
        (cluster, forger)
    }

    fn start(stage: &Stage, users: u32, talks: Duration, probe: Probe, config: server::Config) -> Cluster {
        let (world, settings) = (stage.world(), config.settings.clone());
        probe.observe(|| Observation::Began(settings.clone()));
        let server = kit::start_server(world, "server", config, server::run);
        let mut cluster =
            Cluster { stage: stage.clone(), probe, server, users: Vec::new(), work: Vec::new(), settings };
        for user in 0..users {
            let work = cluster.work(user, users, talks);
            cluster.work.push(work.clone());
            cluster.users.push(kit::start_server(world, &work.name.clone(), work, run));
        }
        cluster
    }

    fn work(&self, user: u32, users: u32, talks: Duration) -> Rc<Work> {
        let stream = self.stage.world().stream("users");
        let address = |user| format!("user{user}:7000");
        let exchanges = Exchanges {
            address: address(user),
            others: (0..users).filter(|other| *other != user).map(address).collect(),
            interval: talks,
        };
        let config = Config {
            compact_after: 3000,
            retry: Retry { patience: kit::some_patience(&self.stage), ..Retry::default() },
            block: [8, 100, 8 << 10][stream.below(3) as usize],
            exchanges: Some(exchanges),
            probe: self.probe.clone(),
            ..Config::new("server:7000", user, key(user), self.settings.clone())
        };
        Rc::new(Work {
            name: format!("user{user}"),
            config,
            stage: self.stage.clone(),
            users,
            names: 1 + stream.below(values::KEYS.len() as u64),
            left: Cell::default(),
            written: Cell::default(),
            operation: RefCell::default(),
        })
    }

    /// Returns whether a user no longer trusts the server.
    pub(super) fn is_deceived(&self, user: usize) -> bool {
        self.probe.ghost(|ghost: &Ghost| ghost.alarmed().contains(&(user as u32))).unwrap_or_default()
    }

    /// Returns the configuration of a client without talks, for one of the two users that have no other one.
    pub(super) fn config(&self, user: u32) -> Config {
        Config {
            probe: self.probe.clone(),
            ..Config::new("server:7000", user, key(user), self.settings.clone())
        }
    }

    /// Gives each user some more operations to do.
    pub(super) fn add_work(&self, count: u64) {
        self.work.iter().for_each(|work| work.left.set(work.left.get() + count));
    }

    /// Returns the users that no longer trust the server.
    pub(super) fn deceived(&self) -> usize {
        self.probe.ghost(|ghost: &Ghost| ghost.alarmed().len()).unwrap_or_default()
    }

    fn unfinished(&self) -> Vec<String> {
        let users = (0..).zip(&self.work).filter(|(user, _)| !self.is_deceived(*user));
        users.filter_map(|(_, work)| work.unfinished()).collect()
    }

    /// Returns whether each user has done its work, or no longer trusts the server.
    pub(super) fn is_done(&self) -> bool {
        self.unfinished().is_empty()
    }

    /// Waits until each user has done its work.
    pub(super) async fn finish(&self) {
        let claim = "every user finishes its operations";
        self.stage
            .converges(Duration::from_secs(60), claim, || self.is_done(), || self.unfinished().join("; "))
            .await;
    }
}

impl Work {
    fn unfinished(&self) -> Option<String> {
        let operation = self.operation.borrow();
        let text = operation.as_ref().map(|operation| format!("{} waits for its {operation}", self.name));
        text.or_else(|| {
            (self.left.get() > 0).then(|| format!("{} has {} operations to do", self.name, self.left.get()))
        })
    }

    /// Ends what a crash or a time limit has interrupted, and does the next operation.
    async fn proceed(&self, client: &mut Client) -> Result<(), Error> {
        self.operation.replace(Some("interrupted operation".to_owned()));
        client.resume().await?;
        if self.left.get() > 0 {
            self.left.set(self.left.get() - 1);
            if self.stage.step_enabled(&self.name) {
                sleep(Duration::from_millis(below(50))).await;
                self.operate(client).await?;
            }
        }
        self.operation.replace(None);
        Ok(())
    }

    /// Does one operation, on a file of any user or of the group.
    async fn operate(&self, client: &mut Client) -> Result<(), Error> {
        let name = values::KEYS[below(self.names) as usize].to_owned();
        // The group is more interesting.
        let reads = below(2) == 0;
        let owner = match below(2 + u64::from(self.users)) {
            0 | 1 => Principal::Group(0),
            user if reads => Principal::User(user as u32 - 2),
            _ => Principal::User(self.config.user),
        };
        let file = File { owner, name };
        if reads {
            self.operation.replace(Some(format!("fetch of {file}")));
            return client.fetch(&file).await.map(drop);
        }
        self.operation.replace(Some(format!("modification of {file}")));
        self.written.set(self.written.get() + 1);
        let content = values::value(&format!("{}.{}", self.name, self.written.get()));
        client.modify(&file, content.as_bytes()).await
    }
}

/// Runs the client of a user until its log fails.
async fn run(work: Rc<Work>) -> Result<(), Error> {
    let mut client = Client::open(work.config.clone()).await?;
    loop {
        match work.proceed(&mut client).await {
            Ok(()) | Err(Error::Unanswered) => sleep(Duration::from_millis(50)).await,
            // The user still talks to others.
            Err(Error::Alarm(_)) => pending().await,
            Err(error) => return Err(error),
        }
    }
}

/// Returns the settings of a run: one group, whose members are all users but the last two. The first of these may conspire with the server.
fn settings(stage: &Stage, users: u32) -> Settings {
    Settings {
        users: (0..users + 2).map(|user| key(user).public()).collect(),
        groups: vec![(0..users).collect()],
        bugs: kit::planted_bugs::<Bug>(stage),
    }
}

pub(super) fn key(user: u32) -> SecretKey {
    SecretKey::simulated(user.into())
}
