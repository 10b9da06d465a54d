//! The servers on madsim, which needs `--cfg madsim`.

mod mirror;

use std::time::Duration;

use madsim::net::{TcpListener, TcpStream};
use madsim::task::spawn;
use madsim::time::{sleep, timeout};
use mirror::{client, serve};

#[madsim::test]
async fn passes() {
    let (handle, net) = (madsim::runtime::Handle::current(), madsim::net::NetSim::current());
    let servers = [1, 2, 3].map(|id| {
        let ip = [10, 0, 0, id as u8].into();
        net.add_dns_record(&format!("n{id}"), ip);
        handle.create_node().ip(ip).init(move || serve(id)).build().id()
    });
    let clients =
        [1, 2, 3].map(|key| handle.create_node().ip([10, 0, 1, key as u8].into()).build().spawn(client(key)));
    sleep(Duration::from_secs(3)).await;
    net.clog_link(servers[0], servers[2]);
    net.clog_link(servers[2], servers[0]);
    sleep(Duration::from_secs(2)).await;
    net.unclog_link(servers[0], servers[2]);
    net.unclog_link(servers[2], servers[0]);
    for client in clients {
        client.await.unwrap();
    }
}
