//! Completes the tables of a story file from its Compose file and its images.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::path::Path;

use toml::Spanned;

use super::member::value;
use super::schema::{self, File, Group, Phase, StoryFileError, forbid};
use super::settings::{Reading, Sizes};
use super::setup::{MAX_COUNT, text_of};
use super::templates;
use crate::base::{DependsOn, Selection, Services};
use crate::containers::{self, Images};

/// The story of a Compose file alone. Services without a healthcheck get some time to start.
const DEFAULT_STORY: &str = "[faults]\nafter = '5s'";

/// The subnet that Docker gives to its first network, and the address of the world itself.
const SUBNET: Ipv4Addr = Ipv4Addr::new(172, 18, 0, 0);
const WORLD: Ipv4Addr = Ipv4Addr::new(10, 0, 0, 1);

/// Parses a story file or a Compose file, and reads what it names.
pub(super) fn parse(name: &str, text: &[u8], folder: &Path, sizes: &Sizes) -> Result<File, String> {
    let is_compose = !name.to_lowercase().ends_with(".toml");
    let mut file = schema::parse_for(
        name,
        if is_compose { DEFAULT_STORY.as_bytes() } else { text },
        Reading::Runs(sizes),
    )?;
    let places = file.images.iter().map(|(name, place)| (name.clone(), place.get_ref().clone()));
    let mut images = Images::new(folder, places.collect());
    let path = file.compose.as_ref().map(|given| Path::new(name).with_file_name(given.get_ref()));
    let selection = selection(&file).map_err(|mistake| mistake.message(name, text))?;
    let services = path
        .or(is_compose.then(|| name.into()))
        .map(|path| images.services(&path, &selection))
        .transpose()?;
    let mut bases = services.iter().flat_map(Services::values).flatten();
    if is_compose && bases.any(|base| templates::names_in(base).next().is_some()) {
        // Drop the fixed delay before the storm: a system with test templates reports when it is
        // ready by sending `antithesis_setup`.
        file.faults.after = None;
    }
    match complete(&mut file, services, &mut images) {
        Ok(()) => Ok(file),
        Err(mistake) if is_compose => Err(format!("{name}: {}", mistake.text)),
        Err(mistake) => Err(mistake.message(name, text)),
    }
}

/// Returns the parsed Compose file as JSON. `path` is a Compose file, or a story file that names
/// one.
pub(crate) fn describe_compose(path: &Path) -> Result<serde_json::Value, String> {
    if !path.extension().is_some_and(|extension| extension.eq_ignore_ascii_case("toml")) {
        return containers::describe(path, &Selection::default());
    }
    let name = path.display().to_string();
    let text = std::fs::read(path).map_err(|error| format!("{name}: {error}"))?;
    let file = schema::parse(&name, &text)?;
    let compose = file.compose.as_ref().ok_or_else(|| format!("{name}: missing key `compose`"))?;
    let selection = selection(&file).map_err(|mistake| mistake.message(&name, &text))?;
    containers::describe(&path.with_file_name(compose.get_ref()), &selection)
}

fn selection(file: &File) -> Result<Selection, StoryFileError> {
    if file.compose.is_none() {
        forbid(file.exclude.as_ref().or(file.ignore.as_ref()), "`exclude` and `ignore` need `compose`")?;
    }
    Ok(Selection {
        wanted: file.node.iter().chain(&file.client).map(|group| group.name.get_ref().clone()).collect(),
        exclude: file.exclude.clone().map(Spanned::into_inner).unwrap_or_default(),
        ignore: file.ignore.clone().map(Spanned::into_inner).unwrap_or_default(),
    })
}

fn complete(file: &mut File, services: Option<Services>, images: &mut Images) -> Result<(), StoryFileError> {
    if let Some(services) = services {
        add_services(file, services)?;
        check_needs(file)?;
        assign_addresses(file)?;
    }
    for group in file.node.iter_mut().chain(&mut file.client) {
        let Some(image) = &group.image else { continue };
        forbid(group.on.as_ref(), "a client with `on` has the image of that node")?;
        let user = group.user.take().map(|given| text_of(given.get_ref()));
        group.bases.push(images.base(image.get_ref(), user).map_err(|why| StoryFileError::at(image, why))?);
    }
    let bases = || file.node.iter().chain(&file.client).flat_map(|group| &group.bases);
    match file.images.iter().find(|(name, _)| bases().all(|base| base.image != **name)) {
        Some((name, place)) => {
            Err(StoryFileError::at(place, format!("`images`: nothing has the image `{name}`")))
        }
        None => Ok(()),
    }
}

/// Gives each service to the table of its name. One without a table is a node.
fn add_services(file: &mut File, services: Services) -> Result<(), StoryFileError> {
    let span = file.compose.as_ref().map_or(0..0, Spanned::span);
    for (name, bases) in services {
        let is_meant = |group: &Group| *group.name.get_ref() == name;
        if !file.node.iter().chain(&file.client).any(is_meant) {
            let empty = toml::from_str("name = ''").expect("all other keys are optional");
            file.node.push(Group { name: Spanned::new(span.clone(), name.clone()), ..empty });
        }
        for group in file.node.iter_mut().chain(&mut file.client).filter(|group| is_meant(group)) {
            let why = "the table of a service has no `image`, `count`, `user` or `on`: the Compose file decides them";
            forbid(group.image.as_ref().or(group.on.as_ref()), why)?;
            forbid(group.count.as_ref(), why).and(forbid(group.user.as_ref(), why))?;
            group.count = (bases.len() > 1).then(|| Spanned::new(span.clone(), bases.len() as u32));
            group.bases.clone_from(&bases);
            group.is_service = true;
        }
    }
    let hooked = file.client.iter().find(|group| group.bases.iter().any(|base| base.started.is_some()));
    forbid(hooked.map(|group| &group.name), "a service with `post_start` cannot be a client")
}

/// Fails for a `depends_on` that the phases of the story cannot meet.
fn check_needs(file: &File) -> Result<(), StoryFileError> {
    let clients = file.client.iter().map(|group| (group, Some(value(&group.phase).unwrap_or(Phase::Storm))));
    let all = Vec::from_iter(file.node.iter().map(|group| (group, None)).chain(clients));
    for (group, phase) in &all {
        for (other, other_phase) in &all {
            let Some(need) = group.bases.first().and_then(|it| it.needs.get(other.name.get_ref())) else {
                continue;
            };
            let has_test = other.ready.is_some() || other.bases.iter().any(|it| it.health.is_some());
            let is_in_time = other_phase.is_none()
                || other_phase < phase
                || (other_phase == phase && *need == DependsOn::Started);
            let why = match need {
                _ if !is_in_time => "which must be a node, or a client of an earlier phase",
                DependsOn::Healthy if !has_test => "which has no `healthcheck`",
                _ => continue,
            };
            return Err(StoryFileError::at(
                &group.name,
                format!("`{}` depends on `{}`, {why}", group.name.get_ref(), other.name.get_ref()),
            ));
        }
    }
    Ok(())
}

/// Gives each node and client its fixed address, or a free one of its subnet.
fn assign_addresses(file: &mut File) -> Result<(), StoryFileError> {
    let (mut taken, mut common) = (BTreeSet::from([WORLD]), None);
    for group in file.node.iter().chain(&file.client) {
        let Some(base) = group.bases.first() else { continue };
        let is_special = |it: &Ipv4Addr| matches!(it.octets()[0], 0 | 127 | 224..);
        if let Some(address) =
            base.address.filter(|it| is_special(it) || !taken.insert(*it)).or(base.subnet.filter(is_special))
        {
            return Err(StoryFileError::at(
                &group.name,
                format!("`{}`: the address {address} is taken or reserved", group.name.get_ref()),
            ));
        }
        common = common.or(base.subnet);
    }
    for group in file.node.iter_mut().chain(&mut file.client) {
        let base = group.bases.first();
        let subnet = base.map_or(common, |it| it.subnet).unwrap_or(SUBNET);
        // The first address is the gateway's.
        let free = (subnet.to_bits() + 2..).map(Ipv4Addr::from_bits).filter(|it| taken.insert(*it));
        let count = value(&group.count).unwrap_or(1).min(MAX_COUNT) as usize;
        group.addresses = base.and_then(|it| it.address).into_iter().chain(free).take(count).collect();
    }
    Ok(())
}
