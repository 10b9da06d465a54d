//! The databases, memcached servers and web servers of a story.

use std::ops::Deref;
use std::time::Duration;

use stormglass_base::retry::Retry;
use stormglass_harness::Stage;
use stormglass_kit as kit;
use stormglass_kit::values::{KEYS, value};
use stormglass_kit::{ClientHandle, RunServer, start_server};
use stormglass_memcache::bugs::Bug;
use stormglass_memcache::protocol::cache::Limits;
use stormglass_memcache::protocol::mcsqueal::Region;
use stormglass_memcache::spec::Ghost;
use stormglass_memcache::web_server::{Config, WebServer};
use stormglass_memcache::{database, memcached};
use stormglass_sim::NodeId;
use stormglass_sim::rand::below;
use stormglass_sim::time::sleep;

/// The time for which a row stays in the gutter.
pub(super) const GUTTER_TIME: Duration = Duration::from_secs(2);

/// The time after which all commits and deletes have arrived, once the faults have ended.
const SETTLED: Duration = Duration::from_secs(20);

/// The servers of a run.
#[derive(Debug, Clone, Copy)]
pub(super) struct Layout {
    /// The regions. The first has the master.
    pub(super) regions: usize,
    /// The front-end clusters of each region.
    pub(super) clusters: usize,
    /// The memcached servers of each cluster.
    pub(super) servers: usize,
    /// Whether the last cluster of each region is cold.
    pub(super) is_cold: bool,
    pub(super) limits: Limits,
    /// The number of commits or deletes in a message.
    pub(super) batch: usize,
}

impl Layout {
    /// Returns one region with one cluster of this many servers.
    pub(super) fn one_cluster(servers: usize) -> Layout {
        Layout { regions: 1, clusters: 1, servers, is_cold: false, limits: Limits::default(), batch: 200 }
    }

    /// Returns the addresses of the servers of a cluster.
    fn cluster(&self, region: usize, cluster: usize) -> Vec<String> {
        (0..self.servers).map(|server| format!("cache{region}{cluster}{server}:7000")).collect()
    }

    /// Returns the addresses of the servers with remote markers.
    fn markers(region: usize) -> Vec<String> {
        if region == 0 { Vec::new() } else { vec![format!("markers{region}:7000")] }
    }

    fn is_cold(&self, cluster: usize) -> bool {
        self.is_cold && cluster + 1 == self.clusters
    }

    /// Returns the servers to which the mcsqueal of a region sends deletes.
    fn region(&self, region: usize) -> Region {
        let (cold, warm) = (0..self.clusters).partition(|cluster| self.is_cold(*cluster));
        let pools = |clusters: Vec<usize>| {
            clusters.into_iter().map(|cluster| self.cluster(region, cluster)).collect()
        };
        Region { clusters: pools(warm), cold: pools(cold), markers: Layout::markers(region) }
    }

    /// Returns what the web servers of a cluster use.
    fn web_server(&self, region: usize, cluster: usize) -> Config {
        Config {
            cluster: self.cluster(region, cluster),
            gutter: vec![format!("gutter{region}:7000")],
            warm: if self.is_cold(cluster) { self.cluster(region, 0) } else { Vec::new() },
            markers: Layout::markers(region),
            master: database_name(0),
            replica: (region > 0).then(|| database_name(region)),
            gutter_time: GUTTER_TIME,
            ..Config::default()
        }
    }
}

fn database_name(region: usize) -> String {
    format!("database{region}:7000")
}

/// The processes of one run.
pub(super) struct Cluster {
    base: kit::Cluster<Ghost, Bug>,
    pub(super) databases: Vec<NodeId>,
    /// The memcached servers, also those of the gutter and with remote markers.
    pub(super) caches: Vec<NodeId>,
    layout: Layout,
}

impl Deref for Cluster {
    type Target = kit::Cluster<Ghost, Bug>;

    fn deref(&self) -> &Self::Target {
        &self.base
    }
}

impl Cluster {
    /// Starts the servers. All properties of `spec` are checked after every step.
    pub(super) fn new(stage: &Stage, layout: Layout) -> Cluster {
        Cluster::running(stage, layout, database::run)
    }

    /// Like [`new`](Cluster::new), but the databases run `run_database`, so a story can choose the variant that checks
    /// for a lost directory.
    pub(super) fn running(
        stage: &Stage,
        layout: Layout,
        run_database: RunServer<database::Config>,
    ) -> Cluster {
        let base = kit::Cluster::new(stage);
        let world = stage.world();
        let databases =
            base.start_servers("database", 0..layout.regions, run_database, |region| database::Config {
                master: (region > 0).then(|| database_name(0)),
                region: region as u32,
                caches: layout.region(region),
                kept: 5,
                batch: layout.batch,
                compact_after: 3000,
                bugs: base.bugs,
                probe: base.probe.clone(),
                ..Default::default()
            });
        let names = (0..layout.regions).flat_map(|region| {
            let clusters = (0..layout.clusters).flat_map(move |cluster| layout.cluster(region, cluster));
            clusters.chain([format!("gutter{region}:7000")]).chain(Layout::markers(region))
        });
        let caches = names.map(|name| {
            let node = name.trim_end_matches(":7000").to_owned();
            let (limits, probe) = (layout.limits, base.probe.clone());
            let config = memcached::Config { name, limits, bugs: base.bugs, probe, ..Default::default() };
            start_server(world, &node, config, memcached::run)
        });
        let caches = caches.collect();
        Cluster { base, databases, caches, layout }
    }

    /// Returns the nodes of all servers.
    pub(super) fn servers(&self) -> Vec<NodeId> {
        [&self.databases[..], &self.caches[..]].concat()
    }

    /// Returns the node of a memcached server.
    pub(super) fn cache(&self, region: usize, cluster: usize, server: usize) -> NodeId {
        let node = self.world().id(&format!("cache{region}{cluster}{server}"));
        node.expect("the layout has this server")
    }

    /// Creates a web server of a cluster, which waits for an operation without end.
    pub(super) fn web_server(&self, region: usize, cluster: usize) -> WebServer {
        WebServer::new(self.config(region, cluster))
    }

    /// Returns what the web servers of a cluster use.
    pub(super) fn config(&self, region: usize, cluster: usize) -> Config {
        Config { bugs: self.bugs, probe: self.probe.clone(), ..self.layout.web_server(region, cluster) }
    }

    /// Starts web servers in random clusters, which read and write some of the keys with pauses of up to `pause`.
    pub(super) fn work(&self, clients: u64, keys: u64, count: u64, pause: Duration) {
        let draw = self.world().stream("web servers");
        for _ in 0..clients {
            let place = (
                draw.below(self.layout.regions as u64) as usize,
                draw.below(self.layout.clusters as u64) as usize,
            );
            let config = self.config(place.0, place.1);
            let retry = Retry { patience: kit::some_patience(&self.stage), ..config.retry };
            let config = Config { retry, accepts_stale: draw.below(4) == 0, ..config };
            self.clients.start(move |handle| async move {
                work(handle, WebServer::new(config), keys, count, pause).await
            });
        }
    }

    /// Waits until all clients have finished, all databases have all commits, and no cache has an old row. Then readers in all
    /// clusters find the last values.
    pub(super) async fn finish(&self) {
        self.stage.use_fair_schedule();
        self.base.finish(Duration::from_secs(60)).await;
        self.becomes_current(SETTLED, "no cache has an old row").await;
        let (rows, limit) = (self.ghost(Ghost::most_rows), self.layout.limits.keys);
        self.stage.claim(rows <= limit, "caches evict rows", || {
            format!("a cache has {rows} rows, and there is room for {limit}")
        });
        self.check_readers().await;
        let commits = self.commits();
        // Databases that start again have the same, and empty caches get it from them.
        for node in self.servers() {
            self.world().power_off(node);
            self.world().restart(node);
        }
        sleep(Duration::from_secs(1)).await;
        let before = self.sent(&["Select"]);
        self.check_readers().await;
        let read = self.sent(&["Select"]) - before;
        let most = KEYS.len() * self.layout.regions * self.layout.clusters;
        self.stage.claim(
            read <= most as u64 || self.commits() != commits,
            "one database has all that a reader needs",
            || {
                format!(
                    "to fill empty caches, databases were read {read} times, but at most {most} are expected"
                )
            },
        );
    }

    /// Claims that within this time all databases have all commits, and no cache has an old row.
    pub(super) async fn becomes_current(&self, within: Duration, claim: &str) {
        let outdated = || self.ghost(|ghost| self.outdated(ghost));
        self.stage.converges(within, claim, || outdated().is_empty(), || outdated().join("; ")).await;
    }

    /// Describes what is not up to date yet. The observer alone leaves out caches that have never confirmed a delete: it cannot
    /// tell them from the gutter.
    fn outdated(&self, ghost: &Ghost) -> Vec<String> {
        let (layout, mut found) = (self.layout, ghost.outdated());
        let of_region =
            |region| (0..layout.clusters).flat_map(move |cluster| layout.cluster(region, cluster));
        for server in (0..layout.regions).flat_map(of_region).filter(|server| ghost.delivered(server) == 0) {
            let old =
                ghost.rows(&server).filter(|(key, version)| *version < ghost.last_commit(key, u64::MAX));
            found.extend(old.map(|(key, version)| format!("{server} has {key:?} of commit {version}")));
        }
        found
    }

    fn commits(&self) -> u64 {
        self.ghost(Ghost::count)
    }

    /// Claims that the readers of all clusters find the last values. A write that its client has given up may be committed
    /// meanwhile. Then they wait for its deletes, and read again.
    async fn check_readers(&self) {
        loop {
            let (commits, mut wrong) = (self.commits(), Vec::new());
            for region in 0..self.layout.regions {
                for cluster in 0..self.layout.clusters {
                    wrong.extend(self.wrong_reads(region, cluster).await);
                }
            }
            if self.commits() == commits {
                let claim = "in the end, all readers find the last values";
                return self.stage.claim(wrong.is_empty(), claim, || wrong.join("; "));
            }
            self.becomes_current(SETTLED, "no cache has an old row").await;
        }
    }

    /// Reads all keys in a cluster, and describes those that do not have their last value.
    async fn wrong_reads(&self, region: usize, cluster: usize) -> Vec<String> {
        let (mut reader, mut wrong) = (self.web_server(region, cluster), Vec::new());
        for key in KEYS {
            let found = reader.get(key).await.ok().flatten();
            let last = self.ghost(|ghost| ghost.value(key).cloned());
            if found != last {
                wrong.push(format!(
                    "cluster {cluster} of region {region} has {found:?} for {key:?}, instead of {last:?}"
                ));
            }
        }
        wrong
    }
}

async fn work(handle: ClientHandle, mut server: WebServer, keys: u64, count: u64, pause: Duration) {
    for _ in handle.steps(0..count) {
        sleep(Duration::from_millis(below(1 + pause.as_millis() as u64))).await;
        let key = KEYS[below(keys) as usize];
        if below(3) > 0 {
            _ = handle.perform(format!("get of {key:?}"), server.get(key)).await;
        } else {
            let value = value(&format!("{}.{}", handle.name(), handle.next_number()));
            _ = handle.perform(format!("put of {key:?}"), server.put(key, &value)).await;
        }
    }
}
