//! The server's port, which all its connections share.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;

use stormglass_sim::net::UdpSocket;
use stormglass_sim::rand::random_u64;
use stormglass_sim::select;
use stormglass_sim::sync::mpsc;
use stormglass_sim::task::JoinSet;

use crate::bugs::Bug;
use crate::connection::{BUFFER, Config, Connection, Link, receive};
use crate::message::{Content, Datagram};
use crate::spec::{Observation, Side};

/// A port at which clients open connections. When it is dropped, its connections are lost.
pub struct Listener {
    connections: mpsc::UnboundedReceiver<Connection>,
    /// The task that receives all datagrams.
    port: JoinSet<io::Error>,
}

impl Listener {
    /// Opens the port.
    ///
    /// # Errors
    /// Those of [`UdpSocket::bind`].
    pub async fn bind(address: &str, config: Config) -> io::Result<Listener> {
        let socket = Rc::new(UdpSocket::bind(address).await?);
        config.probe.observe(|| Observation::Started);
        let (opened, connections) = mpsc::unbounded_channel();
        let port = Port { socket, config, incarnation: random_u64(), links: BTreeMap::new(), opened };
        let mut tasks = JoinSet::new();
        tasks.spawn(port.run());
        Ok(Listener { connections, port: tasks })
    }

    /// Waits for a new connection.
    ///
    /// # Errors
    /// When the port fails.
    pub async fn accept(&mut self) -> io::Result<Connection> {
        select! {
            Some(connection) = self.connections.recv() => Ok(connection),
            Some(ended) = self.port.join_next() => Err(ended.unwrap_or_else(io::Error::other)),
            else => Err(io::Error::other("the port has failed")),
        }
    }
}

/// The `Connect` of a client: copies have the same.
type Request = (SocketAddr, u64);

struct Port {
    socket: Rc<UdpSocket>,
    config: Config,
    incarnation: u64,
    links: BTreeMap<u64, (Rc<Link>, Request)>,
    opened: mpsc::UnboundedSender<Connection>,
}

impl Drop for Port {
    fn drop(&mut self) {
        self.links.values().for_each(|(link, _)| link.lose());
    }
}

impl Port {
    /// Receives datagrams until the socket fails.
    async fn run(mut self) -> io::Error {
        let (socket, bugs) = (self.socket.clone(), self.config.bugs);
        let mut buffer = vec![0; BUFFER];
        let mut keepers = JoinSet::new();
        loop {
            select! {
                received = receive(&socket, &mut buffer, bugs) => match received {
                    Ok((datagram, from)) => self.handle(datagram, from, &mut keepers).await,
                    Err(error) => return error,
                },
                Some(Ok(ended)) = keepers.join_next(), if !keepers.is_empty() => self.remove(ended),
            }
        }
    }

    async fn handle(&mut self, datagram: Datagram, from: SocketAddr, keepers: &mut JoinSet<u64>) {
        let Datagram { connection, content } = datagram;
        match (self.links.get(&connection), content) {
            (_, Content::Connect { request }) => {
                let known = self.links.iter().find(|(_, (_, known))| *known == (from, request));
                let known = known
                    .map(|(connection, _)| *connection)
                    .filter(|_| !self.config.bugs.has(Bug::ConnectsAgain));
                let connection = known.unwrap_or_else(|| self.open((from, request), keepers));
                let content = Content::Accept { request, incarnation: self.incarnation };
                self.answer(Datagram { connection, content }, from).await;
            }
            (Some((link, _)), content) => link.clone().handle(content).await,
            (None, Content::Close) => {}
            // The client must not wait for an answer of a server that has restarted.
            (None, _) => self.answer(Datagram { connection, content: Content::Close }, from).await,
        }
    }

    fn open(&mut self, request: Request, keepers: &mut JoinSet<u64>) -> u64 {
        let connection = random_u64();
        self.config.probe.observe(|| Observation::Accepted { connection, request: request.1 });
        let (socket, address) = (self.socket.clone(), request.0);
        let link =
            Link::new(connection, Side::Server, self.incarnation, socket, address, self.config.clone());
        let link = Rc::new(link);
        self.links.insert(connection, (link.clone(), request));
        // Fails if the listener was dropped.
        _ = self.opened.send(Connection::new(link.clone()));
        keepers.spawn(async move {
            link.keep().await;
            connection
        });
        connection
    }

    fn remove(&mut self, connection: u64) {
        if self.links.remove(&connection).is_some() {
            self.config.probe.observe(|| Observation::Ended { connection });
        }
    }

    async fn answer(&self, datagram: Datagram, to: SocketAddr) {
        // What cannot be sent is like a datagram that was lost.
        _ = self.socket.send_to(&datagram.encode(), to).await;
    }
}
