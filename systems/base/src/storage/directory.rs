//! Directories that a power loss does not take away.

use std::io::{self, ErrorKind};
use std::path::Path;

use stormglass_sim::fs;

/// Makes the name of a directory durable, and the names of those above it, which may have been created with it.
///
/// # Errors
/// Returns the directory that could not be synced, and why.
pub async fn sync_name(directory: &Path) -> Result<(), (&Path, io::Error)> {
    let mut is_parent = true;
    for above in directory.ancestors().skip(1) {
        let above = if above.as_os_str().is_empty() { Path::new(".") } else { above };
        match fs::sync_dir(above).await {
            Err(error) if is_parent || !is_foreign(&error) => return Err((above, error)),
            Err(_) => break,
            Ok(()) => is_parent = false,
        }
    }
    Ok(())
}

/// Returns whether a directory may not be opened or synced at all. This program has then made nothing in it.
fn is_foreign(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        ErrorKind::InvalidInput | ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem
    )
}

#[cfg(test)]
mod tests {
    use stormglass_sim::{Seed, Sim};

    use crate::storage::log::Place;

    #[test]
    fn a_log_below_new_directories_survives_a_power_loss() {
        for seed in 0..40 {
            let outcome = Sim::new(Seed(seed)).run(|world| async move {
                let node = world.node("server", std::future::pending::<()>);
                let open = || async {
                    let place = Place::new("srv/data/kv".as_ref(), 1 << 20);
                    let found = place.read::<u8>().await.unwrap();
                    place.write([7_u8]).await.unwrap();
                    found.map(|(records, _)| records)
                };
                world.spawn_on(node, open()).await.unwrap();
                world.power_off(node);
                world.restart(node);
                world.spawn_on(node, open()).await.unwrap()
            });
            assert_eq!(outcome.unwrap(), Some(vec![7]), "seed {seed}");
        }
    }
}
