//! More tasks than connections use a pool. With the feature `faults`, some connections break.

use std::convert::Infallible;
use std::pin::Pin;

use real_bugs::*;

struct Database;

struct Connection {
    is_broken: bool,
}

type Soon<'a, T> = Pin<Box<dyn Future<Output = Result<T, Infallible>> + Send + 'a>>;

impl bb8::ManageConnection for Database {
    type Connection = Connection;
    type Error = Infallible;

    fn connect<'a: 'c, 'c>(&'a self) -> Soon<'c, Connection> {
        Box::pin(async { Ok(Connection { is_broken: false }) })
    }

    fn is_valid<'a: 'c, 'b: 'c, 'c>(&'a self, _: &'b mut Connection) -> Soon<'c, ()> {
        Box::pin(async { Ok(()) })
    }

    fn has_broken(&self, connection: &mut Connection) -> bool {
        connection.is_broken
    }
}

fn program() {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build();
    runtime.expect("a runtime").block_on(async {
        // A short timeout would expire whenever the schedule delays the tasks.
        let builder = bb8::Pool::builder().max_size(1 + below(2) as u32).connection_timeout(millis(3_600_000));
        let Ok(pool) = builder.build(Database).await;
        let query = async |pool: bb8::Pool<Database>| {
            for _ in 0..=below(3) {
                let mut connection = pool.get().await.expect("a connection becomes free");
                tokio::task::yield_now().await;
                connection.is_broken = cfg!(feature = "faults") && below(4) == 0;
            }
        };
        let tasks = (0..4).map(|_| tokio::spawn(query(pool.clone())));
        futures::future::try_join_all(tasks).await.expect("each task gets its connections");
    });
}

fn main() -> std::process::ExitCode {
    threads("Each task gets a connection", program)
}
