//! The search. Many of these stories fail: this crate's README says which, and why.

macro_rules! stores {
    ($($name:ident: $store:ident),*) => {$(
        mod $name {
            use hunt::stores::{Faults, keeps_commits, $name::$store};
            use stormglass::Stage;

            #[stormglass::story(schedule = "portfolio")]
            async fn threads(stage: Stage) {
                keeps_commits::<$store>(stage, Faults::None).await;
            }

            #[stormglass::story(schedule = "portfolio")]
            async fn contention(stage: Stage) {
                keeps_commits::<$store>(stage, Faults::Contention).await;
            }

            #[stormglass::story(schedule = "portfolio")]
            async fn crashes(stage: Stage) {
                keeps_commits::<$store>(stage, Faults::Crashes).await;
            }

            #[stormglass::story(schedule = "portfolio")]
            async fn power_losses(stage: Stage) {
                keeps_commits::<$store>(stage, Faults::PowerLosses).await;
            }

            #[stormglass::story(schedule = "portfolio")]
            async fn disk_errors(stage: Stage) {
                keeps_commits::<$store>(stage, Faults::DiskErrors).await;
            }
        }
    )*};
}

stores!(
    canopydb: Canopydb, fjall: Fjall, jammdb: Jammdb, okaywal: Okaywal, persy: Persy, raft_log: RaftLog, redb: Redb,
    surrealkv: Surrealkv
);

mod omnipaxos {
    use hunt::consensus::omnipaxos::agrees;
    use stormglass::Stage;

    #[stormglass::story]
    async fn log(stage: Stage) {
        agrees::<false>(stage).await;
    }

    #[stormglass::story]
    async fn snapshots(stage: Stage) {
        agrees::<true>(stage).await;
    }
}

mod raft {
    use hunt::consensus::raft::{Feature, agrees};
    use stormglass::Stage;

    #[stormglass::story]
    async fn log(stage: Stage) {
        agrees(stage, Feature::None).await;
    }

    #[stormglass::story]
    async fn batches(stage: Stage) {
        agrees(stage, Feature::Batches).await;
    }

    #[stormglass::story]
    async fn membership(stage: Stage) {
        agrees(stage, Feature::Membership).await;
    }

    #[stormglass::story]
    async fn snapshot_requests(stage: Stage) {
        agrees(stage, Feature::SnapshotRequests).await;
    }

    #[stormglass::story]
    async fn priorities(stage: Stage) {
        agrees(stage, Feature::Priorities).await;
    }
}
