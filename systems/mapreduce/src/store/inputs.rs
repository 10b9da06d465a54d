//! The versions of input files, by which a job notices that one has changed.

use std::io::{self, ErrorKind};
use std::time::SystemTime;

use stormglass_base::fnv::fnv64;
use stormglass_sim::fs;
use stormglass_sim::node::is_simulated;
use stormglass_sim::task::yield_now;

use super::Store;
use crate::message::{Answer, CheckInputs};

/// The number of files after which other tasks may run.
const FILES_PER_YIELD: usize = 256;

/// Returns the [`Input::version`](crate::message::Input::version) of a real file, which changes whenever the file is
/// written or replaced.
///
/// On Unix it includes the time of the inode's last change, which no program can set back. So it also reveals a file
/// that was changed and then restored, but it changes with the file's permissions and links, too.
pub fn version(found: &std::fs::Metadata) -> u64 {
    let nanos = |time: io::Result<SystemTime>| {
        time.ok()
            .and_then(|time| time.duration_since(SystemTime::UNIX_EPOCH).ok())
            .unwrap_or_default()
            .as_nanos()
    };
    let mut bytes = nanos(found.modified()).to_le_bytes().to_vec();
    #[cfg(unix)]
    {
        use std::os::unix::fs::MetadataExt;
        bytes.extend(
            [found.ino().to_le_bytes(), found.ctime().to_le_bytes(), found.ctime_nsec().to_le_bytes()]
                .concat(),
        );
    }
    #[cfg(not(unix))]
    bytes.extend(nanos(found.created()).to_le_bytes());
    fnv64(&bytes)
}

/// Returns the current version of the real file at `path`; `None` in a world, or if it cannot be examined.
///
/// Each reader compares this after it has opened an input. The coordinator's checks alone would miss that a folder or a
/// link above the file was exchanged and then put back, which leaves no trace on the file itself.
pub(crate) fn real_version(path: &str) -> Option<u64> {
    if is_simulated() { None } else { std::fs::metadata(path).ok().map(|found| version(&found)) }
}

/// Returns the version of a file with this content on a simulated disk, which keeps no times.
pub fn simulated_version(content: &[u8]) -> u64 {
    fnv64(content)
}

impl Store {
    /// Returns what has happened to the first of these inputs that has changed.
    pub(crate) async fn check_inputs(&self, request: &CheckInputs) -> Answer<Option<String>> {
        self.check_job(request.job)?;
        let paths = self.config.inputs.iter().skip(request.first as usize);
        for (number, (path, &(length, version))) in paths.zip(&request.expected).enumerate() {
            if (number + 1) % FILES_PER_YIELD == 0 {
                yield_now().await;
            }
            let change = match examine(path, version != 0).await {
                Err(error) if error.kind() == ErrorKind::NotFound => "was removed during",
                Err(error) => return Err(format!("{path}: {error}")),
                Ok(found) if found.length < length => "is shorter than at the start of",
                Ok(found) if found.length > length => "is longer than at the start of",
                Ok(found) if version != 0 && found.version != version => "has changed since the start of",
                Ok(_) => continue,
            };
            return Ok(Some(format!("{path}: the file {change} the job")));
        }
        Ok(None)
    }
}

struct Examined {
    length: u64,
    version: u64,
}

async fn examine(path: &str, needs_version: bool) -> io::Result<Examined> {
    if !is_simulated() {
        // Passing the call to the thread pool would cost more than the call.
        let found = std::fs::metadata(path)?;
        return Ok(Examined { length: found.len(), version: version(&found) });
    }
    if !needs_version {
        return Ok(Examined { length: fs::metadata(path).await?.len(), version: 0 });
    }
    let content = fs::read(path).await?;
    Ok(Examined { length: content.len() as u64, version: simulated_version(&content) })
}
