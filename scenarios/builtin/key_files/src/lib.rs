//! Files with the keys of those who sign: `keys` with the public ones, one a line, and a file with the secret one for each.

use std::fs;
use std::io::Write;
use std::path::Path;

use stormglass_harness::internal::{CommandError, CommandResult, print_line};
use stormglass_signature::{PublicKey, SecretKey};

/// Creates this many keys. Returns the files `keys`, `secret-0`, `secret-1`, … with their contents.
pub fn new_keys(count: usize) -> Vec<(String, Vec<u8>)> {
    let secrets: Vec<SecretKey> = (0..count).map(|_| SecretKey::generate()).collect();
    let public: String = secrets.iter().map(|key| format!("{}\n", key.public())).collect();
    let secrets = secrets.iter().enumerate();
    let secrets = secrets.map(|(index, key)| (format!("secret-{index}"), format!("{}\n", key.secret_text())));
    let files = [("keys".to_owned(), public)].into_iter().chain(secrets);
    files.map(|(name, text)| (name, text.into_bytes())).collect()
}

/// Writes the files of new keys into a directory, and prints their names.
pub fn write_new_keys(count: usize, directory: &Path) -> CommandResult {
    for (name, content) in new_keys(count) {
        let path = directory.join(name);
        let wrong = |error| CommandError::usage(format!("{}: {error}", path.display()));
        // Those who use the old keys could no longer read their logs.
        let mut options = fs::File::options();
        let mut file = options.write(true).create_new(true).open(&path).map_err(wrong)?;
        file.write_all(&content).map_err(wrong)?;
        print_line(&path.display().to_string())?;
    }
    Ok(0)
}

/// Reads a file with public keys.
pub fn read_keys(path: &Path) -> Result<Vec<PublicKey>, CommandError> {
    let keys: Option<Vec<PublicKey>> = read(path)?.lines().map(PublicKey::from_text).collect();
    keys.ok_or_else(|| {
        CommandError::usage(format!("{}: each line must be a public key of 64 digits", path.display()))
    })
}

/// Reads a file with a secret key.
pub fn read_secret(path: &Path) -> Result<SecretKey, CommandError> {
    SecretKey::from_text(&read(path)?)
        .ok_or_else(|| CommandError::usage(format!("--secret {}: it is not a secret key", path.display())))
}

fn read(path: &Path) -> Result<String, CommandError> {
    fs::read_to_string(path).map_err(|error| CommandError::usage(format!("{}: {error}", path.display())))
}
