//! `stormglass bundle`: a finding and its recorded inputs as one file, a tar archive in gzip.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use clap::Args;
use flate2::Compression;
use flate2::read::MultiGzDecoder;
use flate2::write::GzEncoder;
use stormglass_harness::Finding;
use stormglass_harness::internal::recording::{FOLDER, Manifest, is_hash, keep_quiet};
use stormglass_harness::internal::{
    Catalog, CommandError, CommandResult, FileKind, InputArgs, Limits, RunArgs, command_line,
    describe_finding, is_bundle, is_stdout, manifest_of, os, output_file, output_or, print_line, printable,
    shell_word,
};
use stormglass_sim::inputs::{Answer, Kind};

use crate::story_file;

const FINDING: &str = "finding.json";

/// Owner-only permissions, used for a bundle and the files in it because they may hold secrets.
const PRIVATE: u32 = 0o600;

/// The size limits that are enforced while a bundle is unpacked.
const MAX_BYTES: u64 = 16 << 30;
const MAX_FINDING: u64 = 256 << 20;
const MAX_FILES: usize = 1_000_000;
/// What `tar` may add after the last file.
const MAX_PADDING: u64 = 1 << 20;

#[derive(Args)]
pub(crate) struct Bundle {
    #[command(flatten)]
    run: RunArgs,
    /// File for the bundle [default: next to the given file, or in findings/]
    #[arg(long, short, value_name = "FILE", value_parser = output_file(FileKind::Bundle))]
    output: Option<PathBuf>,
    #[command(flatten)]
    limits: Limits,
}

impl Bundle {
    pub(crate) fn execute(mut self, stories: &Catalog) -> CommandResult {
        let (given, folder) = (PathBuf::from(&self.run.name.what), tempfile::tempdir()?);
        if is_bundle(&given) && self.output.is_none() && self.run.inputs.is_none() {
            return list(&given, &unpack(&given, folder.path()).map_err(CommandError::Usage)?);
        }
        if given.is_file() && matches!(manifest_of(&given), Ok(Some(_))) {
            self.run.inputs.get_or_insert(InputArgs::Recorded);
        }
        let subject = self.run.subject(stories)?;
        keep_quiet();
        let story = &subject.recipe.story;
        if !subject.profile(stories).is_loaded_from_file() {
            return Err(CommandError::usage(format!(
                "`{story}` is part of this program, which replays its findings as they are;\n    a bundle is for a story file or `exec`"
            )));
        }
        story_file::check_self_contained(story).map_err(CommandError::Usage)?;
        let near =
            if subject.file.is_some() { given } else { Path::new("findings").join(subject.file_name()) };
        let output = output_or(self.output, near.with_extension("bundle"), FileKind::Bundle)?;
        let unusable = |error| CommandError::usage(format!("{}: {error}", output.display()));
        check_replaceable(&output).map_err(unusable)?;
        let (finding, path) = (subject.confirmed(self.limits)?, folder.path().join(FINDING));
        fs::write(&path, finding.text_with_inputs(stories, &path)?)?;
        pack(&path, &output).map_err(unusable)?;
        list(&output, &path)
    }
}

fn manifest(finding: &Path) -> io::Result<Manifest> {
    manifest_of(finding)?.ok_or_else(|| io::Error::other("it lacks the list of its inputs"))
}

/// Returns the paths that the archive has.
fn members(manifest: &Manifest) -> BTreeSet<String> {
    let hashes = manifest.contents().map(|content| content.hash).chain([manifest.hash.as_str()]);
    let hashes = hashes.chain(manifest.private_list.as_deref());
    hashes.map(|hash| format!("{FOLDER}/{hash}")).chain([FINDING.to_owned()]).collect()
}

/// Checks that a bundle may be written to `output`, and creates the parent folder. Fails for
/// stdout, a path that is not a regular file, or a non-empty file that is not a bundle.
fn check_replaceable(output: &Path) -> io::Result<()> {
    if is_stdout(output) || output.exists() && !output.is_file() {
        return Err(io::Error::other("a bundle can only be written to a regular file"));
    }
    let starts_with_finding = || {
        let mut archive = tar::Archive::new(MultiGzDecoder::new(File::open(output).ok()?));
        let first = archive.entries().ok()?.next()?.ok()?;
        Some(*first.path_bytes() == *FINDING.as_bytes())
    };
    fs::create_dir_all(output.with_file_name(""))?;
    if output.metadata().is_ok_and(|found| found.len() > 0) && starts_with_finding() != Some(true) {
        return Err(FileKind::Bundle.refusal());
    }
    Ok(())
}

fn pack(finding: &Path, output: &Path) -> io::Result<()> {
    let output = output.canonicalize().or_else(|_| std::path::absolute(output))?;
    let folder = output.with_file_name("");
    // Only the owner can read a temporary file.
    let file = tempfile::NamedTempFile::new_in(folder)?;
    let mut archive = tar::Builder::new(GzEncoder::new(file, Compression::fast()));
    let manifest = manifest(finding)?;
    for name in members(&manifest) {
        let path =
            name.split_once('/').map_or_else(|| finding.to_owned(), |(_, hash)| manifest.path_of(hash));
        let (content, mut header) = (File::open(path)?, tar::Header::new_ustar());
        header.set_size(content.metadata()?.len());
        header.set_mode(PRIVATE);
        archive.append_data(&mut header, name, content)?;
    }
    let file = archive.into_inner()?.finish()?;
    file.as_file().sync_all()?;
    Ok(file.persist(output).map(drop)?)
}

/// Unpacks and verifies a bundle in an empty folder. Returns the path of its finding.
pub(crate) fn unpack(bundle: &Path, folder: &Path) -> Result<PathBuf, String> {
    let finding = folder.join(FINDING);
    let verified = extract(bundle, folder).and_then(|names| {
        Finding::load(&finding).map_err(io::Error::other)?;
        let manifest = manifest(&finding)?;
        let members = members(&manifest);
        // The private cache may have the file, but only on this host.
        if let Some(name) = members.difference(&names).next() {
            return Err(io::Error::other(format!("it lacks its file {name}")));
        }
        match names.difference(&members).next() {
            Some(name) => Err(io::Error::other(format!("it does not list its file {name}"))),
            None => manifest.verify(),
        }
    });
    verified
        .map(|()| finding)
        .map_err(|why| printable(&format!("{}: damaged, or not a bundle: {why}", bundle.display())))
}

/// Writes regular files with known names, and nothing else. Returns their names.
fn extract(bundle: &Path, folder: &Path) -> io::Result<BTreeSet<String>> {
    fs::create_dir(folder.join(FOLDER))?;
    let mut archive = tar::Archive::new(MultiGzDecoder::new(File::open(bundle)?));
    let (mut names, mut room) = (BTreeSet::new(), MAX_BYTES);
    for entry in archive.entries()?.raw(true) {
        let mut entry = entry?;
        let name = String::from_utf8_lossy(&entry.path_bytes()).into_owned();
        let is_known =
            name == FINDING || name.split_once('/').is_some_and(|(top, rest)| top == FOLDER && is_hash(rest));
        if !is_known || !entry.header().entry_type().is_file() {
            return Err(io::Error::other(format!("{name} leads outside, or is no file of a bundle")));
        }
        if entry.size() > if name == FINDING { MAX_FINDING.min(room) } else { room }
            || names.len() == MAX_FILES
        {
            return Err(io::Error::other(format!("with {name} it is too large")));
        }
        room -= entry.size();
        io::copy(&mut entry, &mut os::create_new(&folder.join(&name), PRIVATE)?)?;
        names.insert(name);
    }
    // The checksum comes last.
    match io::copy(&mut archive.into_inner().take(MAX_PADDING), &mut io::sink())? {
        MAX_PADDING => Err(io::Error::other("it continues after its last file")),
        _ => Ok(names),
    }
}

/// Lists all that a bundle reveals, without the values that may be secret.
fn list(bundle: &Path, finding: &Path) -> CommandResult {
    let manifest = manifest(finding)?;
    let print = |line: String| print_line(&printable(&line).replace('\n', "\\n"));
    let mut others = BTreeSet::from_iter(manifest.answers.keys().map(|query| &query.name));
    for (query, answer) in &manifest.answers {
        let (name, is_private) =
            (&query.name, manifest.withheld.as_ref().is_some_and(|all| all.contains(query)));
        print(match (query.kind, answer) {
            (_, Answer::Stored { size, .. }) if is_private => format!("private   {name} ({size} bytes)"),
            (Kind::Secret, _) => format!("private   {name}"),
            (_, Answer::Stored { size, .. }) => format!("file      {name} ({size} bytes)"),
            (_, Answer::Names(names)) => format!("listing   {name} ({} names)", names.len()),
            (Kind::Variable, Answer::Text(_)) => format!("variable  {name}"),
            (Kind::Value, Answer::Text(value)) => format!("value     {name}: {value}"),
            _ => continue,
        })?;
        others.remove(name);
    }
    print(format!(
        "metadata  of these and {} more paths: type, mode, size, time and target of a link",
        others.len()
    ))?;
    print(format!("machine   {}", manifest.machine))?;
    print(format!("finding   {}", describe_finding(finding)?))?;
    let (name, megabytes) = (bundle.display().to_string(), fs::metadata(bundle)?.len() as f64 / 1e6);
    print(format!(
        "{name} holds {} files in {megabytes:.1} MB. Some may be private: read the list before you share it",
        manifest.contents().count()
    ))?;
    print(format!("  replay:  {}", command_line(&format!("replay {}", shell_word(&name)))))?;
    Ok(0)
}
