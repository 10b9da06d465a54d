//! fjall with deletes, ingestion and maintenance.

use std::sync::Mutex;

use fjall::{Database, KeyspaceCreateOptions, PersistMode};
use stormglass::Stage;
use stormglass::cluster::{Feature, StoreOp, Workload};

#[stormglass::story]
async fn keeps_what_was_persisted(stage: Stage) {
    let ingests = stage.setting("ingests", [false, true]);
    let cluster = stage.cluster().embedded("n", 1, async |_| {
        let db = Database::builder("db").open()?;
        Ok(Mutex::new((db.keyspace("kv", KeyspaceCreateOptions::default)?, db)))
    });
    cluster
        .action("flush", async |handle| Ok(handle.lock()?.0.rotate_memtable().map(drop)?))
        .action("compact", async |handle| Ok(handle.lock()?.0.major_compact()?))
        .run(Workload::store([Feature::Delete, Feature::Clear]), async move |handle, op| {
            let ((tree, db), mut found) = (&*handle.lock()?, None);
            match op {
                StoreOp::Get { key } => found = tree.get(key)?,
                StoreOp::Put { key, value } if ingests && value.ends_with('7') => {
                    let mut table = tree.start_ingestion()?;
                    table.write(key, value)?;
                    table.finish()?;
                }
                StoreOp::Put { key, value } => tree.insert(key, value)?,
                StoreOp::Delete { key } => tree.remove(key)?,
                _ => tree.clear()?,
            }
            db.persist(PersistMode::SyncAll)?;
            Ok(found.map(|it| String::from_utf8_lossy(&it).into_owned()).into())
        })
        .await;
}
