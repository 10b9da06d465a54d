//! Bundles, and the samples of each stored format of findings.

use std::collections::BTreeMap;
use std::env::consts::ARCH;
use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use stormglass::internal::hash_text;
use tar::EntryType;

use crate::Test;
use crate::executables::story;
use crate::recorded::{FINDING, found};
use crate::shell::{call, command, finish};

pub(crate) const TESTS: &[Test] = &[
    ("bundles::a_bundle_replays_alone", a_bundle_replays_alone),
    ("bundles::stored_formats_open", stored_formats_open),
    ("bundles::another_architecture_is_named", another_architecture_is_named),
    ("bundles::damage_is_refused", damage_is_refused),
    ("bundles::nothing_leads_outside", nothing_leads_outside),
];

type Members = BTreeMap<String, Vec<u8>>;

/// The story `s.toml` of each sample has a client `c` that exits with 3: `sh c.sh`, in the bundle a program of three instructions.
pub(crate) fn sample(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/cli/samples").join(name)
}

fn members() -> Members {
    let mut archive = tar::Archive::new(GzDecoder::new(fs::File::open(sample("format-1.bundle")).unwrap()));
    let mut members = Members::new();
    for mut entry in archive.entries().unwrap().map(Result::unwrap) {
        let name = entry.path().unwrap().display().to_string();
        entry.read_to_end(members.entry(name).or_default()).unwrap();
    }
    members
}

fn packed(members: &Members, kind: EntryType) -> Vec<u8> {
    let mut archive = tar::Builder::new(GzEncoder::new(Vec::new(), Compression::fast()));
    for (name, content) in members {
        let mut header = tar::Header::new_ustar();
        header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_entry_type(kind);
        header.set_mode(0o644);
        header.set_size(content.len() as u64);
        header.set_cksum();
        archive.append(&header, &content[..]).unwrap();
    }
    archive.into_inner().unwrap().finish().unwrap()
}

/// Replaces a text in the member that has it, and corrects all hashes.
fn edited(mut members: Members, old: &str, new: &str) -> Members {
    let texts =
        members.iter().rev().map(|(name, bytes)| (name.clone(), String::from_utf8_lossy(bytes).into_owned()));
    let (name, text) = { texts }.find(|(_, text)| text.contains(old)).unwrap();
    let text = text.replace(old, new);
    members.remove(&name);
    let Some((folder, hash)) = name.split_once('/') else {
        members.insert(name, text.into());
        return members;
    };
    let new_hash = hash_text(text.as_bytes());
    members.insert(format!("{folder}/{new_hash}"), text.into());
    edited(members, hash, &new_hash)
}

/// Expects that a bundle is refused, and that no file is left in `folder`, which is also the temporary one.
#[track_caller]
fn refused(folder: &Path, bundle: &[u8], why: &str) {
    fs::write(folder.join("b.bundle"), bundle).unwrap();
    finish(command(folder, "replay b.bundle").env("TMPDIR", folder)).code(64).stderr(why);
    assert_eq!(fs::read_dir(folder).unwrap().count(), 1);
}

fn a_bundle_replays_alone() {
    let Some(origin) = found() else { return };
    let other = tempfile::tempdir().unwrap();
    let outcome = call(origin.path(), &format!("replay {FINDING} --json")).code(1).out;
    fs::write(origin.path().join("c.sh"), "true").unwrap();
    call(origin.path(), &format!("bundle {FINDING} -o c.sh")).code(64).stderr("not replaced");
    call(origin.path(), &format!("bundle {FINDING} --inputs current")).code(64).stderr("does not end as");
    call(origin.path(), &format!("bundle {FINDING}"))
        .code(0)
        .stdout("\\u{1b} (7 bytes)")
        .stdout("variable  PATH\n");
    fs::copy(origin.path().join("findings/s.toml-1.bundle"), other.path().join("b")).unwrap();
    drop(origin);

    let other = other.path();
    assert_eq!(call(other, "replay b --json").code(1).out, outcome);
    call(other, "bundle b").code(0).stdout("data/code (1 bytes)").stdout("may be private");
    call(other, "inspect b -- cat c.sh").code(0).stdout("exit $(cat link)");
    call(other, "shrink b --budget 3").code(1);
    call(other, "replay b.min.json").code(1).stdout("exit code 3");
}

fn stored_formats_open() {
    let Some(folder) = story("[[client]]\nname = 'c'\nrun = ['sh', 'c.sh']\n", "exit 3") else { return };
    let folder = folder.path();
    for name in ["format-1.bundle", "format-2.json", "format-3.json", "format-6.json"] {
        fs::copy(sample(name), folder.join(name)).unwrap();
        if name.ends_with(".bundle") && ARCH != "x86_64" {
            call(folder, &format!("replay {name}")).code(64).stderr("its programs are for x86_64");
            continue;
        }
        // The time of the failure, and with it the exit code, depends on the build.
        call(folder, &format!("replay {name}")).stdout("c ended with exit code 3");
        call(folder, &format!("bundle {name} -o new.bundle")).code(0);
        call(folder, "replay new.bundle").code(1).stdout("inputs:  as recorded");
    }
}

fn another_architecture_is_named() {
    let members = edited(members(), r#""machine":"#, r#""architecture":"s390x","machine":"#);
    let why = format!("its programs are for s390x, and this host is {ARCH}");
    refused(tempfile::tempdir().unwrap().path(), &packed(&members, EntryType::Regular), &why);
}

fn damage_is_refused() {
    let (folder, whole) = (tempfile::tempdir().unwrap(), fs::read(sample("format-1.bundle")).unwrap());
    let folder = folder.path();
    for place in [0, 20, whole.len() / 2, whole.len() - 6, whole.len() - 1] {
        let mut flipped = whole.clone();
        flipped[place] ^= 0xff;
        refused(folder, &flipped, "damaged");
        refused(folder, &whole[..place], "damaged");
    }
    for name in members().keys() {
        let mut members = members();
        members.get_mut(name).unwrap()[0] ^= 1;
        refused(folder, &packed(&members, EntryType::Regular), "damaged");
        members.remove(name);
        refused(folder, &packed(&members, EntryType::Regular), "damaged");
    }
    let later = edited(members(), "{\"format\":1", "{\"format\":9");
    refused(folder, &packed(&later, EntryType::Regular), "format 9, this version reads format 1");
}

fn nothing_leads_outside() {
    let folder = tempfile::tempdir().unwrap();
    let (folder, outside) = (folder.path(), folder.path().join("x").display().to_string());
    let with = |name: &str| {
        packed(&members().into_iter().chain([(name.into(), vec![1])]).collect(), EntryType::Regular)
    };
    for name in ["../x", "stormglass-inputs/../../x", &outside] {
        refused(folder, &with(name), "leads outside");
    }
    refused(folder, &with("stormglass-inputs/0123456789abcdef"), "does not list");
    for kind in [EntryType::Symlink, EntryType::Link] {
        refused(folder, &packed(&members(), kind), "leads outside");
    }
    for (old, new, why) in [
        ("\"hash\":\"", "\"hash\":\"../", "leads outside"),
        ("\"inputs\": \"", "\"inputs\": \"../", "damaged"),
        (
            "[[client]]",
            &format!("[check]\nmodel-program = 'true; touch {outside}'\n[[client]]"),
            "outside of the world",
        ),
    ] {
        refused(folder, &packed(&edited(members(), old, new), EntryType::Regular), why);
    }
}
