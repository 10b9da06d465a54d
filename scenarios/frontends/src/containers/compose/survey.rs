//! Summarises a Compose file for `stormglass init`, without reading any images.

use std::path::Path;

use super::obstacles::{Remedy, report};
use super::yaml::{self, Node};
use super::{Project, read_text, text};
use crate::base::{Ignored, Outline, Selection, Survey};

pub(crate) fn survey(path: &Path) -> Result<Survey, String> {
    let document = yaml::parse(&read_text(path)?).map_err(|mistake| report(path, &[mistake]))?;
    let services = document.get("services").and_then(|all| all.entries().ok()).unwrap_or_default();
    let mut survey = Survey::default();
    let mut selection = Selection::default();

    // Exclude the services that mount host sockets or devices, such as monitoring agents. Keep
    // those that have a `build` key, because they are part of the application.
    let mistakes = Project::try_read(path, &selection)?.err().unwrap_or_default();
    let is_host_tool = |service: &&&Node| {
        service.get("build").is_none()
            && mistakes
                .iter()
                .any(|it| it.remedy == Remedy::Exclude && it.service.as_ref() == Some(&service.key))
    };
    selection.exclude = services.iter().filter(is_host_tool).map(|service| service.key.clone()).collect();
    if selection.exclude.len() == services.len() {
        selection.exclude.clear();
    }

    for mistake in Project::try_read(path, &selection)?.err().unwrap_or_default() {
        let effect = match mistake.remedy {
            Remedy::Ignore(effect) => effect,
            Remedy::Exclude => "a node cannot reach the host",
            Remedy::CreateFile => "the file is missing; remove this line when it exists",
            Remedy::Correct | Remedy::UpdateStory | Remedy::SetVariable | Remedy::Flatten => continue,
        };
        selection.ignore.push(mistake.path.clone());
        survey.ignored.push(Ignored { path: mistake.path, effect });
    }
    let project = Project::read(path, &selection)?;
    for node in services {
        let Some(service) = project.services.get(&node.key).filter(|it| it.scale != Some(0)) else {
            continue;
        };
        let ports = ["ports", "expose"].into_iter().filter_map(|key| node.get(key)).flat_map(Node::items);
        survey.services.push(Outline {
            name: node.key.clone(),
            image: service.image.clone().unwrap_or_default(),
            is_built: service.is_built,
            has_command: service.command.is_some() || service.entrypoint.is_some(),
            has_healthcheck: service.healthcheck.test.is_some(),
            ports: ports.filter_map(|item| container_port(item, path)).collect(),
        });
    }
    Ok(Survey { excluded: selection.exclude, ..survey })
}

/// Returns the TCP port inside the container, for an item of `ports` or `expose`.
fn container_port(item: &Node, file: &Path) -> Option<u16> {
    let dotenv = super::DotEnv::read(&file.with_file_name(".")).ok()?;
    let lookup = |name: &str| super::variable(name).or_else(|| dotenv.as_ref()?.get(name));
    let mapping = text::interpolate(item.get("target").unwrap_or(item).text().ok()?, &lookup).ok()?;
    mapping.rsplit(':').next()?.trim_end_matches("/tcp").parse().ok()
}
