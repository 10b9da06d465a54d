//! Measures how soon users notice that a SUNDR server keeps them apart. Run by `cargo xtask figure sundr`.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::rc::Rc;
use std::time::Duration;

use stormglass_base::figure;
use stormglass_sim::time::sleep;
use stormglass_sim::{Seed, Sim, World};
use stormglass_systems::outgoing::Outgoing;
use stormglass_systems::signature::SecretKey;
use stormglass_systems::sundr::client::{Client, Config, Exchanges};
use stormglass_systems::sundr::message::{File, Principal, Reply};
use stormglass_systems::sundr::protocol::{Consistency, Settings};
use stormglass_systems::sundr::server;
use stormglass_systems::sundr::spec::{Ghost, Observation, Probe};

/// The mean times between two talks of a user, in seconds.
const INTERVALS: [u64; 4] = [1, 10, 60, 600];
/// The numbers of users.
const USERS: [u32; 4] = [2, 4, 8, 16];
/// The runs of each size.
const RUNS: u64 = 200;

/// Prints the mean time in seconds from a fork until the first user notices it, for each interval and number of users.
fn main() {
    figure::table("each user talks every | 2 users | 4 users | 8 users | 16 users");
    for interval in INTERVALS {
        let cells = USERS.map(|users| {
            let run = |seed| {
                let ran = Sim::new(Seed(seed))
                    .run(move |world| detect(world, users, Duration::from_secs(interval)));
                ran.unwrap().as_secs_f64()
            };
            let mean = (0..RUNS).map(run).sum::<f64>() / RUNS as f64;
            let expected = 2.0 * f64::from(users - 1) * interval as f64 / f64::from(users * users);
            format!("{mean:.1} s ({expected:.1} s)")
        });
        println!("| {interval} s | {} |", cells.join(" | "));
    }
}

/// Lets a server tell half of the users another history than the others. Returns the time until one of them notices this.
async fn detect(world: World, users: u32, interval: Duration) -> Duration {
    let keys: Vec<SecretKey> = (0..users.into()).map(SecretKey::simulated).collect();
    let settings = Settings { users: keys.iter().map(SecretKey::public).collect(), ..Settings::default() };
    let probe = Probe::new(move || world.now());
    probe.observe(|| Observation::Began(settings.clone()));
    probe.observe(|| Observation::Lies);
    let (histories, has_parted) =
        (Rc::new(RefCell::new([Consistency::default(), Consistency::default()])), Rc::new(Cell::new(false)));
    let outgoing = two_histories(&histories, &has_parted, &settings);
    let config =
        server::Config { address: "server:7000".into(), outgoing, ..server::Config::new(settings.clone()) };
    world.node("server", move || server::run(config.clone()));

    let address = |user| format!("user{user}:7000");
    for (user, key) in (0..).zip(keys) {
        let others = (0..users).filter(|other| *other != user).map(address).collect();
        let exchanges = Some(Exchanges { address: address(user), others, interval });
        let config = Config::new("server:7000", user, key, settings.clone());
        let (config, has_parted) = (Config { exchanges, probe: probe.clone(), ..config }, has_parted.clone());
        world.node(&format!("user{user}"), move || work(config.clone(), has_parted.clone()));
    }
    sleep(Duration::from_secs(1)).await;
    let before = histories.borrow()[0].clone();
    histories.borrow_mut()[1] = before;
    has_parted.set(true);
    let start = world.now();
    while probe.ghost(|ghost: &Ghost| ghost.alarmed().is_empty()).unwrap_or(false) {
        sleep(interval / 1000).await;
    }
    world.now() - start
}

/// Changes a file before and after the fork.
async fn work(config: Config, has_parted: Rc<Cell<bool>>) {
    let file = File { owner: Principal::User(config.user), name: "notes".to_owned() };
    let Ok(mut client) = Client::open(config).await else { return };
    _ = client.modify(&file, b"before").await;
    while !has_parted.get() {
        sleep(Duration::from_millis(10)).await;
    }
    _ = client.modify(&file, b"after").await;
    pending().await
}

/// Makes a server tell every other user the second history, after they have parted.
fn two_histories(
    histories: &Rc<RefCell<[Consistency; 2]>>,
    has_parted: &Rc<Cell<bool>>,
    settings: &Settings,
) -> Outgoing<Reply> {
    let (histories, has_parted, settings) = (histories.clone(), has_parted.clone(), settings.clone());
    let told = move |user: u32| if has_parted.get() { user as usize % 2 } else { 0 };
    Outgoing::replaced(move |_, reply| {
        let histories = &mut *histories.borrow_mut();
        vec![match reply {
            Reply::Versions(update, _) => {
                let (versions, _) = histories[told(update.0.by)].update(&settings, &update.0);
                Reply::Versions(update, versions)
            }
            Reply::Committed(commit, _) => {
                let (is_done, _) = histories[told(commit.structure.by)].commit(&settings, &commit.structure);
                Reply::Committed(commit, is_done)
            }
            Reply::Blocks(..) => reply,
        }]
    })
}
