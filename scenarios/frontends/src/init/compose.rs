//! Generates the node definitions of a new story file from a Compose file.

use std::path::Path;

use super::Application;
use crate::base::{Outline, toml_list};
use crate::containers;

/// Ports to skip when guessing the application's HTTP port: the default ports of databases,
/// brokers, mail servers and debuggers.
const NOT_HTTP: [u16; 13] = [1025, 1433, 2181, 2345, 3306, 4222, 5005, 5432, 5672, 6379, 9092, 9229, 27017];

/// Words that identify a service as a mock if they occur in its name or image name.
const MOCK_WORDS: [&str; 9] =
    ["mock", "mocks", "stub", "fake", "wiremock", "mockserver", "localstack", "mailhog", "mailpit"];

fn has_word(name: &str, words: &[&str]) -> bool {
    name.to_lowercase().split(|c: char| !c.is_ascii_alphabetic()).any(|word| words.contains(&word))
}

fn is_mock(service: &&Outline) -> bool {
    has_word(&service.name, &MOCK_WORDS) || !service.is_built && has_word(&service.image, &MOCK_WORDS)
}

/// Returns the default port if `service` is a well-known data store, such as PostgreSQL. The story
/// waits for this port, so that no fault is injected before the store has initialised its files.
fn store_port(service: &Outline) -> Option<u16> {
    let usual = match service.image.rsplit('/').next()?.split([':', '@']).next()? {
        "postgres" | "postgresql" | "postgis" => 5432,
        "mysql" | "mariadb" => 3306,
        "redis" | "valkey" => 6379,
        "mongo" | "mongodb" => 27017,
        "rabbitmq" => 5672,
        _ => return None,
    };
    // Do not treat a service with a custom command and no ports as a server. It may be a job that
    // only runs the image's client program, such as `psql`.
    let is_server = service.ports.contains(&usual) || service.ports.is_empty() && !service.has_command;
    is_server.then_some(usual)
}

pub(super) fn describe(file: &Path, given_port: Option<u16>) -> Result<Application, String> {
    let survey = containers::survey(file)?;
    let is_wanted = |port: &u16| given_port.map_or(!NOT_HTTP.contains(port), |given| given == *port);
    let port_of = |service: &Outline| service.ports.iter().copied().find(is_wanted);
    let rank = |it: &&Outline| {
        [
            !is_mock(it),
            port_of(it).is_some(),
            it.is_built,
            has_word(&it.name, &["api", "backend", "server", "app"]),
        ]
    };
    let api = survey.services.iter().rev().max_by_key(rank).expect("a valid file has an active service");
    let port = given_port.or(port_of(api));

    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let mut lines = vec![format!("# Each service becomes a node.\ncompose = {}", toml::Value::from(&*name))];
    if !survey.excluded.is_empty() {
        lines.push(
            "\n# These services use the host's sockets or devices, which a node cannot reach.".to_owned(),
        );
        lines.push(format!("exclude = {}", toml_list(&survey.excluded)));
    }
    if !survey.ignored.is_empty() {
        lines.push(
            "\n# These settings are left out. Check that the application works without them.".to_owned(),
        );
        lines.push("ignore = [".to_owned());
        lines.extend(
            survey.ignored.iter().map(|it| format!("  {},  # {}", toml::Value::from(&*it.path), it.effect)),
        );
        lines.push("]".to_owned());
    }
    if !api.has_healthcheck {
        lines.push(format!("\n[[node]]\nname = \"{}\"\n{}", api.name, super::program::ready_line(port)));
    }
    for service in survey.services.iter().filter(|it| !it.has_healthcheck && it.name != api.name) {
        lines.extend(
            store_port(service)
                .map(|port| format!("\n[[node]]\nname = \"{}\"\nready = {port}", service.name)),
        );
    }
    let is_own =
        |it: &&Outline| it.name == api.name || it.is_built && !is_mock(it) && store_port(it).is_none();
    let is_built = survey.services.iter().any(|service| service.is_built);
    Ok(Application {
        nodes: lines.join("\n") + "\n",
        names: survey.services.iter().map(|service| service.name.clone()).collect(),
        host: api.name.clone(),
        own: survey.services.iter().filter(is_own).map(|service| service.name.clone()).collect(),
        port,
        mocks: survey.services.iter().filter(is_mock).map(|service| service.name.clone()).collect(),
        build: is_built.then(|| "docker compose build".to_owned()),
    })
}
