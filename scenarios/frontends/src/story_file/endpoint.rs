//! Parses and probes an address or URL given as a node's `ready` or `leader` condition.

use std::io;
use std::net::{IpAddr, SocketAddr};

use stormglass_sim::net::TcpStream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// A TCP port to probe, with an optional HTTP path to request from it.
pub(super) struct Endpoint<'a> {
    pub(super) host: &'a str,
    pub(super) port: u16,
    /// The path and the query of an HTTP URL.
    pub(super) path: Option<&'a str>,
}

impl<'a> Endpoint<'a> {
    /// Parses a text such as `http://localhost:8000/health`, `:8000` or `8000/tcp`. Without a
    /// scheme, the host must be `node` or a local address, so that a log text such as `main.go:80`
    /// is not mistaken for an address.
    pub(super) fn parse(text: &'a str, node: &str) -> Option<Endpoint<'a>> {
        let text = text.trim();
        if text.contains(char::is_whitespace) {
            return None;
        }
        if let Ok(port) = text.trim_start_matches("tcp:").trim_end_matches("/tcp").parse() {
            return Some(Endpoint { host: "", port, path: None });
        }
        let (scheme, rest) = text.split_once("://").unwrap_or(("", text));
        let (authority, path) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        let scheme = scheme.to_lowercase();
        let (host, port) = match (authority.rsplit_once(':'), scheme.as_str()) {
            (Some((host, port)), _) => (host, port.parse().ok()?),
            (None, "http") => (authority, 80),
            (None, "https") => (authority, 443),
            (None, _) => return None,
        };
        let is_local = ["", "localhost", "127.0.0.1", "0.0.0.0", "[::]", "[::1]", node].contains(&host)
            // Compose writes a published port as `80:8000`.
            || host.parse::<u16>().is_ok();
        let is_http = scheme == "http" || scheme.is_empty() && !path.is_empty();
        (is_local || !scheme.is_empty()).then_some(Endpoint { host, port, path: is_http.then_some(path) })
    }

    /// Connects to the port. For an HTTP URL, also sends a GET request and checks the status code.
    pub(super) async fn probe(&self, address: IpAddr) -> io::Result<()> {
        let mut stream = TcpStream::connect(SocketAddr::new(address, self.port)).await?;
        let Some(path) = self.path else { return Ok(()) };
        let request = format!(
            "GET /{} HTTP/1.1\r\nHost: {}:{}\r\nAccept: */*\r\nConnection: close\r\n\r\n",
            path.strip_prefix('/').unwrap_or(path),
            if self.host.is_empty() { "localhost" } else { self.host },
            self.port
        );
        stream.write_all(request.as_bytes()).await?;
        let mut start = [0; "HTTP/1.1 200".len()];
        stream.read_exact(&mut start).await?;
        // Drain the response in the background. Closing the socket with unread data would reset the
        // connection, which crashes some servers.
        drop(stormglass_sim::task::spawn(async move {
            _ = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
        }));
        let start = String::from_utf8_lossy(&start);
        match start.strip_prefix("HTTP/").and_then(|rest| rest.split_once(' ')?.1.parse::<u16>().ok()) {
            Some(200..400) => Ok(()),
            // Accept a 4xx status for the root path, because many APIs have no page there.
            Some(400..500) if matches!(path, "" | "/") => Ok(()),
            Some(status) => Err(io::Error::other(format!("status {status}"))),
            None => Err(io::Error::other("the response is not HTTP")),
        }
    }
}
