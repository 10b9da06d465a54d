//! The simulated disk and real files behave alike on every platform.

use std::io::ErrorKind;
use std::path::Path;

use stormglass::sim::fs::{self, OpenOptions};
use stormglass::sim::{Seed, Sim, real};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// Uses the stream of a file and its offsets in turn.
async fn write_and_read(folder: &Path) -> std::io::Result<()> {
    let path = folder.join("file");
    let mut file = OpenOptions::new().read(true).write(true).create_new(true).open(&path).await?;
    file.write_all(b"ab").await?;
    file.flush().await?;
    file.write_all_at(b"z", 3).await?;
    let mut first = [0];
    file.read_exact_at(&mut first, 0).await?;
    file.write_all(b"c").await?;
    file.sync_all().await?;
    fs::sync_dir(folder).await?;
    let mut content = String::new();
    fs::File::open(&path).await?.read_to_string(&mut content).await?;
    assert_eq!((&first, &*content), (b"a", "abcz"));
    Ok(())
}

#[test]
fn an_access_at_an_offset_leaves_the_position_of_a_real_file() {
    let folder = tempfile::tempdir().unwrap();
    real::block_on(write_and_read(folder.path())).unwrap().unwrap();
}

#[test]
fn the_errors_of_a_simulated_disk_have_their_kinds() {
    let on_node = async {
        let folder = Path::new("/data");
        fs::create_dir(folder).await.unwrap();
        write_and_read(folder).await.unwrap();
        // A node may send this text, so it is part of the run.
        let missing = fs::read("/missing").await.unwrap_err();
        assert_eq!(missing.to_string(), "No such file or directory (os error 2)");
        let results = [
            fs::create_dir(folder).await,
            fs::remove_dir(folder).await,
            fs::remove_file(folder).await,
            fs::remove_file("/missing").await,
            fs::create_dir("/data/file/below").await,
        ];
        results.map(|result| result.unwrap_err().kind())
    };
    let outcome = Sim::new(Seed(1)).run(|world| async move {
        let node = world.node("server", std::future::pending::<()>);
        world.spawn_on(node, on_node).await.unwrap()
    });
    let expected = [
        ErrorKind::AlreadyExists,
        ErrorKind::DirectoryNotEmpty,
        ErrorKind::IsADirectory,
        ErrorKind::NotFound,
        ErrorKind::NotADirectory,
    ];
    assert_eq!(outcome.unwrap(), expected);
}

#[stormglass::story]
#[ignore = "another test runs it"]
async fn writes_with_std(stage: stormglass::Stage) {
    let node = stage.world().node("a", || async { std::fs::write("notes.txt", "of a node") });
    stage
        .world()
        .spawn_on(node, stormglass::sim::time::sleep(std::time::Duration::from_secs(1)))
        .await
        .unwrap();
}

#[test]
fn a_relative_path_of_a_node_does_not_reach_the_project() {
    let project = crate::Project::new();
    let notes = project.0.path().join("notes.txt");
    std::fs::write(&notes, "of the user").unwrap();
    project.test("files::writes_with_std", 0);
    assert_eq!(std::fs::read_to_string(notes).unwrap(), "of the user");
}
