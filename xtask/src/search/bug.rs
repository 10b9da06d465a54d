//! The bugs of `scenarios/external/search/bugs.tsv`, and the servers that have them.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use clap::ValueEnum;

use crate::root;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Set {
    Tuning,
    HeldOut,
    /// The correct servers, which must not fail
    Controls,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(super) enum Protocol {
    Raft,
    Zab,
    Paxos,
    Chain,
}

pub(super) struct Bug {
    pub(super) set: Set,
    pub(super) protocol: Protocol,
    members: u32,
    /// The name of a planted bug, `none`, or a name for the mutation.
    id: String,
    mutation: Option<Mutation>,
}

/// The replacement of a condition or a statement in a C file by a constant.
struct Mutation {
    file: String,
    line: usize,
    old: String,
    new: String,
}

/// A server in C: a folder with `story.toml` and `src`, and the name of its program in that story.
struct Server {
    folder: PathBuf,
    program: &'static str,
}

impl Bug {
    pub(super) fn all() -> Result<Vec<Bug>, String> {
        let path = root().join("scenarios/external/search/bugs.tsv");
        let text = fs::read_to_string(&path).map_err(|error| format!("{}: {error}", path.display()))?;
        let parse =
            |line| Bug::parse(line).ok_or_else(|| format!("{}: invalid line: {line}", path.display()));
        text.lines().skip(1).map(parse).collect()
    }

    fn parse(line: &str) -> Option<Bug> {
        let [set, protocol, members, id, ref rest @ ..] = Vec::from_iter(line.split('\t'))[..] else {
            return None;
        };
        let mutation = match *rest {
            [] => None,
            [file, line, old, new] => Some(Mutation {
                file: file.into(),
                line: line.parse().ok()?,
                old: old.into(),
                new: new.into(),
            }),
            _ => return None,
        };
        Some(Bug {
            set: Set::from_str(set, false).ok()?,
            protocol: Protocol::from_str(protocol, false).ok()?,
            members: members.parse().ok().filter(|members| [3, 5].contains(members))?,
            id: id.into(),
            mutation,
        })
    }

    pub(super) fn name(&self) -> String {
        format!("{:?}-{}/{}", self.protocol, self.members, self.id).to_lowercase()
    }

    fn server(&self) -> Option<Server> {
        let external = root().join("scenarios/external");
        match self.protocol {
            Protocol::Raft => Some(Server { folder: external.join("search/raft"), program: "kv" }),
            Protocol::Zab => Some(Server { folder: external.join("blind"), program: "zab" }),
            Protocol::Paxos | Protocol::Chain => None,
        }
    }

    pub(super) fn is_native(&self) -> bool {
        self.server().is_none()
    }

    /// Empties `folder`, and builds the server in it. Returns the arguments that name its story.
    pub(super) fn prepare(&self, folder: &Path) -> Result<Vec<String>, String> {
        let failed = |error: io::Error| format!("{}: {error}", self.name());
        _ = fs::remove_dir_all(folder);
        fs::create_dir_all(folder).map_err(failed)?;
        let Some(server) = self.server() else {
            let story = format!("{:?}/{}", self.protocol, if self.members == 3 { "three" } else { "five" });
            let bug = (self.set != Set::Controls).then(|| format!("--bug={}", self.id));
            return Ok([story.to_lowercase()].into_iter().chain(bug).collect());
        };
        let mut compiler = Command::new("cc");
        compiler.args(["-O1", "-w", "-static", "-pthread", "-o", server.program]).current_dir(folder);
        compiler.args(self.write(&server, folder).map_err(failed)?);
        match compiler.status().map_err(failed)?.success() {
            true => Ok(vec!["story.toml".to_owned()]),
            false => Err(format!("{}: the server does not compile", self.name())),
        }
    }

    /// Writes the story and the sources with this bug. Returns the files to compile.
    fn write(&self, server: &Server, folder: &Path) -> io::Result<Vec<PathBuf>> {
        let planted = if self.mutation.is_some() { "none" } else { &self.id };
        let story = fs::read_to_string(server.folder.join("story.toml"))?
            .replace("BUG = \"none\"", &format!("BUG = \"{planted}\""))
            .replace("count = 3", &format!("count = {}", self.members));
        fs::write(folder.join("story.toml"), story)?;
        let mut files = Vec::new();
        for source in fs::read_dir(server.folder.join("src"))? {
            let source = source?;
            fs::write(folder.join(source.file_name()), fs::read(source.path())?)?;
            files.push(PathBuf::from(source.file_name()));
        }
        if let Some(Mutation { file, line, old, new }) = &self.mutation {
            let mut lines = Vec::from_iter(fs::read_to_string(folder.join(file))?.lines().map(str::to_owned));
            let text = lines.get_mut(line.wrapping_sub(1)).filter(|text| text.matches(old).count() == 1);
            let text =
                text.ok_or_else(|| io::Error::other(format!("{file}:{line} must have `{old}` once")))?;
            *text = text.replace(old, new);
            fs::write(folder.join(file), lines.join("\n"))?;
        }
        files.retain(|file| file.extension().is_some_and(|extension| extension == "c"));
        files.sort();
        Ok(files)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_mutation_fits_its_source() {
        let (folder, bugs) = (tempfile::tempdir().unwrap(), Bug::all().unwrap());
        let mutants = Vec::from_iter(bugs.iter().filter(|bug| bug.mutation.is_some()));
        assert!(mutants.len() > 20);
        for bug in mutants {
            bug.write(&bug.server().unwrap(), folder.path()).unwrap();
        }
    }
}
