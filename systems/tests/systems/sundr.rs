//! SUNDR outside of its assumptions.

use stormglass_sim::{Seed, Sim};
use stormglass_systems::signature::SecretKey;
use stormglass_systems::sundr::client::{Client, Config, Error};
use stormglass_systems::sundr::message::{File, Principal};
use stormglass_systems::sundr::protocol::Settings;
use stormglass_systems::sundr::server;

/// A user writes a file, and the server takes that back. Returns what the user then reads, with its log or with an empty one.
fn read_after_rollback(has_log: bool) -> Result<Option<Vec<u8>>, Error> {
    let outcome = Sim::new(Seed(1)).run(move |world| async move {
        let key = SecretKey::simulated(0);
        let settings = Settings { users: vec![key.public()], ..Settings::default() };
        let config = server::Config::new(settings.clone());
        let server = world.node("server", move || server::run(config.clone()));
        let config = Config::new("server:7000", 0, key, settings);
        let file = File { owner: Principal::User(0), name: "notes".to_owned() };
        Client::open(config.clone()).await.unwrap().modify(&file, b"text").await.unwrap();
        world.crash(server);
        world.wipe(server);
        world.restart(server);
        let directory = if has_log { config.directory.clone() } else { "empty".into() };
        Client::open(Config { directory, ..config }).await.unwrap().fetch(&file).await
    });
    outcome.unwrap()
}

/// Negative control: the paper assumes that a user knows its last operation (§2).
#[test]
fn a_user_without_its_log_is_deceived() {
    let noticed = read_after_rollback(true);
    assert!(matches!(noticed, Err(Error::Alarm(_))), "{noticed:?}");
    assert_eq!(read_after_rollback(false), Ok(None));
}
