//! Errors that prevent a Compose file from running, and the remedies to suggest to the user.

use std::path::Path;

use crate::base::toml_list;

/// An error in a Compose file, with its location and a suggested remedy.
#[derive(Debug)]
pub(super) struct ComposeError {
    pub(super) line: usize,
    /// The path of the setting, in the syntax of the story's `ignore` key. The path is empty if the
    /// mistake concerns the whole file.
    pub(super) path: String,
    pub(super) service: Option<String>,
    pub(super) text: String,
    pub(super) remedy: Remedy,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Remedy {
    /// The file is invalid, and the user must correct it.
    Correct,
    UpdateStory,
    SetVariable,
    CreateFile,
    /// The file uses a feature such as `include` or `extends`, which the user can expand with
    /// `docker compose config`.
    Flatten,
    /// The service can run without the setting. The text describes the effect of ignoring the
    /// setting.
    Ignore(&'static str),
    /// The user should exclude the service, because it needs access to the host itself, as a
    /// monitoring agent or a Docker proxy does.
    Exclude,
}

impl Remedy {
    pub(super) const IGNORE: Remedy = Remedy::Ignore("the default applies");

    /// Returns the remedy to suggest when the Compose key `key` or its value is not supported.
    pub(super) fn for_key(key: &str) -> Remedy {
        Remedy::Ignore(match key {
            "include" | "extends" => return Remedy::Flatten,
            "network_mode" => "the service gets its own address, and reaches others by their names",
            "privileged" | "cap_drop" => "root has all capabilities, but no access to the host",
            "devices" | "gpus" | "runtime" => "the service runs without the host's devices",
            "pid" | "ipc" | "uts" | "cgroup" | "userns_mode" => "the service has its own namespaces",
            "sysctls" => "the kernel keeps its default settings",
            "platform" => "the image must be built for Linux on the host's architecture",
            "driver" | "driver_opts" => "a volume starts empty, and a network is a bridge",
            "enable_ipv6" | "ipv6_address" => "services reach each other over IPv4",
            "volumes_from" => "the service has only the volumes that it lists",
            _ => return Remedy::IGNORE,
        })
    }

    /// Returns whether listing the setting under `ignore` in the story resolves the error.
    pub(super) fn can_ignore(self) -> bool {
        matches!(self, Remedy::Ignore(_) | Remedy::Exclude | Remedy::CreateFile)
    }
}

impl From<ComposeError> for Vec<ComposeError> {
    fn from(mistake: ComposeError) -> Vec<ComposeError> {
        vec![mistake]
    }
}

impl ComposeError {
    pub(super) fn in_line(line: usize, text: impl Into<String>) -> ComposeError {
        ComposeError { line, path: String::new(), service: None, text: text.into(), remedy: Remedy::Correct }
    }

    pub(super) fn with(self, remedy: Remedy) -> ComposeError {
        ComposeError { remedy, ..self }
    }

    fn advice(&self) -> String {
        let exclude = self.service.as_ref().map(|name| format!("exclude = {}", toml_list([name])));
        match (self.remedy, exclude) {
            (Remedy::Correct, None) => "correct the file".to_owned(),
            (Remedy::Correct, Some(exclude)) => {
                format!("correct the file, or leave the service out: {exclude}")
            }
            (Remedy::UpdateStory, _) => "correct `exclude` or `ignore` in the story".to_owned(),
            (Remedy::SetVariable, _) => "set the environment variable in your shell or in .env".to_owned(),
            (Remedy::CreateFile, _) => {
                "create the file, or ignore it if its environment variables are optional".to_owned()
            }
            (Remedy::Flatten, _) => "run `docker compose config > flat.yaml`, and use that file".to_owned(),
            (Remedy::Ignore(effect), _) => format!("ignore it; {effect}"),
            (Remedy::Exclude, exclude) => {
                format!("ignore the mount, or leave the service out: {}", exclude.unwrap_or_default())
            }
        }
    }
}

/// Lists the mistakes with their remedies, followed by the line to add to the story file.
pub(super) fn report(file: &Path, mistakes: &[ComposeError]) -> String {
    let mut lines = Vec::new();
    for mistake in mistakes {
        let service = mistake.service.as_ref().map(|name| format!("service `{name}`: ")).unwrap_or_default();
        lines.push(format!("{}:{}: {service}{}", file.display(), mistake.line, mistake.text));
        lines.push(format!("  remedy: {}", mistake.advice()));
    }
    let ignorable = Vec::from_iter(mistakes.iter().filter(|it| it.remedy.can_ignore()).map(|it| &it.path));
    if !ignorable.is_empty() {
        lines.push(
            "To ignore these settings, run `stormglass init`, or add to the top of your story:".to_owned(),
        );
        lines.push(format!("ignore = {}", toml_list(ignorable)));
    }
    lines.join("\n")
}
