//! Joins the settings of a service and of its image, as Docker does.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use stormglass_sim::process::Exit;
use stormglass_sim::process::container::{Account, Container};

use super::compose::Service;
use super::image::Image;
use super::mounts::Sharing;
use crate::base::Base;

const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
const HEALTH_TIMEOUT: Duration = Duration::from_secs(30);
const MAX_HEALTH_TIMEOUT: Duration = Duration::from_secs(86_400);
/// The real-time signals, as glibc and Docker number them.
const SIGRTMIN: i32 = 34;
const SIGRTMAX: i32 = 64;

struct Login {
    account: Account,
    home: String,
}

pub(super) fn base(service: &Service, image: &Image, sharing: &Sharing) -> Result<Base, String> {
    let config = &image.config;
    let either = |own: &Option<String>, other: &Option<String>, default: &str| {
        own.iter().chain(other).find(|it| !it.is_empty()).map_or(default, String::as_str).to_owned()
    };
    let user = either(&service.user, &config.user, "0");
    let Login { account, home } = login(&user, &service.group_add, image)?;
    // Another entrypoint drops the command of the image.
    let arguments = service.command.as_ref().or(config.cmd.as_ref().filter(|_| service.entrypoint.is_none()));
    let entrypoint =
        service.entrypoint.as_ref().or(config.entrypoint.as_ref()).filter(|words| **words != [""]);
    let check = config.healthcheck.as_ref();
    let timeout = service.healthcheck.timeout.or_else(|| check?.timeout.map(Duration::from_nanos));
    let hook_user = service.post_start.as_ref().and_then(|hook| hook.user.as_ref());
    let base = Base {
        image: service.image.clone().unwrap_or_default(),
        digests: image.digests.clone(),
        root: image.root.clone(),
        container: Container {
            mounts: sharing.mounts(service, image)?,
            hidden: sharing.hidden.clone(),
            account,
            has_init: service.init,
            stop_signal: signal(&either(&service.stop_signal, &config.stop_signal, "TERM"))?,
            limits: service.ulimits.values().copied().collect(),
            host_name: service.hostname.clone(),
            domain_name: service.domainname.clone(),
            aliases: Vec::new(),
            extra_hosts: service.extra_hosts.clone(),
        },
        command: entrypoint.into_iter().chain(arguments).flatten().cloned().collect(),
        environment: environment(service, image, home),
        folder: image
            .root
            .resolve(&either(&service.working_dir, &config.working_dir, "/"))
            .ok_or("its working directory is a cycle of links")?,
        memory: service.mem_limit,
        stop_timeout: service.stop_grace_period,
        keeps_stdin_open: service.stdin_open,
        health: health(
            service
                .healthcheck
                .test
                .as_deref()
                .filter(|test| !test.is_empty())
                .or_else(|| check?.test.as_deref())
                .unwrap_or_default(),
            config.shell.as_deref().unwrap_or_default(),
        )?,
        inherits_health: service.healthcheck.test.is_none(),
        health_timeout: timeout.filter(|it| !it.is_zero()).unwrap_or(HEALTH_TIMEOUT).min(MAX_HEALTH_TIMEOUT),
        started: service.post_start.as_ref().map(|hook| hook.command.clone()),
        started_as: login(hook_user.unwrap_or(&user), &service.group_add, image)?.account,
        sources: Vec::new(),
        restart: service.restart,
        needs: service.depends_on.iter().map(|(name, it)| (name.clone(), it.condition)).collect(),
        address: service.networks.values().find_map(|network| network.ipv4_address),
        subnet: None,
    };
    let words = base.command.iter().chain(base.health.iter().flatten());
    let has_zero =
        words.chain(base.environment.keys()).chain(base.environment.values()).any(|it| it.contains('\0'));
    if has_zero {
        Err("arguments and environment variables cannot have a zero byte".to_owned())
    } else {
        Ok(base)
    }
}

fn environment(service: &Service, image: &Image, home: String) -> BTreeMap<String, String> {
    let own = image
        .config
        .env
        .iter()
        .flatten()
        .filter_map(|it| it.split_once('='))
        .filter(|(name, _)| !name.is_empty());
    let inherited = [("PATH", PATH), ("HOME", &home)].into_iter().chain(own);
    let mut all = BTreeMap::new();
    all.extend(
        inherited
            .map(|(name, value)| (name.to_owned(), Some(value.to_owned())))
            .chain(service.environment.clone()),
    );
    all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}

fn health(test: &[String], shell: &[String]) -> Result<Option<Vec<String>>, String> {
    match test.split_first().map(|(kind, rest)| (kind.as_str(), rest)) {
        None | Some(("NONE", _)) => Ok(None),
        Some(("CMD", words @ [_, ..])) => Ok(Some(words.to_vec())),
        Some(("CMD-SHELL", words @ [_, ..])) => {
            let default = ["/bin/sh", "-c"].map(str::to_owned);
            Ok(Some([if shell.is_empty() { &default } else { shell }, words].concat()))
        }
        _ => Err("`healthcheck`: a test is NONE, or CMD or CMD-SHELL with a command".to_owned()),
    }
}

fn signal(name: &str) -> Result<i32, String> {
    let upper = name.to_uppercase();
    let bare = upper.trim_start_matches("SIG");
    let relative = |prefix, base: i32| match bare.strip_prefix(prefix)? {
        "" => Some(base),
        offset => base.checked_add(offset.parse().ok()?),
    };
    let number = relative("RTMIN", SIGRTMIN)
        .or(relative("RTMAX", SIGRTMAX))
        .filter(|number| *number >= SIGRTMIN)
        .or(name.parse().ok());
    let is_meant = |signal: &i32| {
        number == Some(*signal) || Exit::Signal(*signal).to_string().ends_with(&format!("(SIG{bare})"))
    };
    (1..=SIGRTMAX).find(is_meant).ok_or_else(|| format!("the stop signal `{name}` is not supported"))
}

/// Looks up `USER` or `USER:GROUP`, each a name or a number, and the `added` groups in the files of the image.
fn login(given: &str, added: &[String], image: &Image) -> Result<Login, String> {
    fn rows(text: &str) -> impl Iterator<Item = Vec<&str>> {
        text.lines().map(|line| Vec::from_iter(line.split(':'))).filter(|row| row.len() >= 4)
    }
    let number = |name: &str, what: &str, table: &str| {
        let listed = rows(table).find(|row| row[0] == name).map(|row| row[2]);
        let found = listed.or((name == "root").then_some("0")).unwrap_or(name).parse::<u32>();
        found.ok().filter(|it| *it != u32::MAX).ok_or_else(|| format!("the image has no {what} `{name}`"))
    };
    let (users, groups) = (image.text("/etc/passwd"), image.text("/etc/group"));
    let (name, given_group) = given.split_once(':').unwrap_or((given, ""));
    let user = number(if name.is_empty() { "0" } else { name }, "user", &users)?;
    // Look the user up by name first, because several names may share a user ID.
    let row = rows(&users)
        .find(|row| row[0] == name)
        .or_else(|| rows(&users).find(|row| row[2].parse() == Ok(user)))
        .unwrap_or_default();
    let group = number(
        if given_group.is_empty() { row.get(3).unwrap_or(&"0") } else { given_group },
        "group",
        &groups,
    )?;
    let is_member =
        |it: &Vec<&str>| given_group.is_empty() && it[3].split(',').any(|it| Some(&it) == row.first());
    let others = rows(&groups).filter(is_member).filter_map(|it| it[2].parse().ok());
    let mut all =
        added.iter().map(|name| number(name, "group", &groups)).collect::<Result<BTreeSet<_>, _>>()?;
    all.extend(others.chain([group]));
    Ok(Login {
        account: Account { user, group, groups: all.into_iter().collect() },
        home: (*row.get(5).unwrap_or(&"/")).to_owned(),
    })
}
