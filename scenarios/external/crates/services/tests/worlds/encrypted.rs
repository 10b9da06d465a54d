//! TLS with rustls and QUIC with quinn: a client downloads a file while its server crashes.

use std::sync::Arc;
use std::time::Duration;

use stormglass::{Stage, Weather};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, lookup_host};
use tokio::time::{sleep, timeout};
use tokio_rustls::rustls::crypto::ring::default_provider;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{ClientConfig, RootCertStore, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

const PIECE: [u8; 1000] = [b'x'; 1000];
const PIECES: usize = 5;
const PAUSE: Duration = Duration::from_millis(100);

/// A self-signed certificate for the name `server`.
struct Certificate {
    public: CertificateDer<'static>,
    private: PrivateKeyDer<'static>,
}

impl Certificate {
    fn roots(&self) -> Result<Arc<RootCertStore>> {
        let mut roots = RootCertStore::empty();
        roots.add(self.public.clone())?;
        Ok(Arc::new(roots))
    }
}

async fn send_file(stream: &mut (impl AsyncWriteExt + Unpin)) -> Result {
    for _ in 0..PIECES {
        stream.write_all(&PIECE).await?;
        stream.flush().await?;
        sleep(PAUSE).await;
    }
    Ok(stream.shutdown().await?)
}

async fn serve_tls(certificate: &Certificate) -> Result {
    let (chain, key) = (vec![certificate.public.clone()], certificate.private.clone_key());
    let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()?
        .with_no_client_auth()
        .with_single_cert(chain, key)?;
    let (acceptor, listener) = (TlsAcceptor::from(Arc::new(config)), TcpListener::bind("[::]:443").await?);
    loop {
        let handshake = acceptor.accept(listener.accept().await?.0);
        tokio::spawn(async { send_file(&mut handshake.await?).await });
    }
}

async fn fetch_tls(certificate: &Certificate, file: &mut Vec<u8>) -> Result {
    let config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()?
        .with_root_certificates(certificate.roots()?)
        .with_no_client_auth();
    let socket = TcpStream::connect("server:443").await?;
    let mut stream = TlsConnector::from(Arc::new(config)).connect("server".try_into()?, socket).await?;
    Ok(stream.read_to_end(file).await.map(drop)?)
}

async fn serve_quic(certificate: &Certificate) -> Result {
    let (chain, key) = (vec![certificate.public.clone()], certificate.private.clone_key());
    let endpoint =
        quinn::Endpoint::server(quinn::ServerConfig::with_single_cert(chain, key)?, "[::]:443".parse()?)?;
    while let Some(incoming) = endpoint.accept().await {
        tokio::spawn(async {
            let connection = incoming.await?;
            send_file(&mut connection.open_uni().await?).await?;
            Result::Ok(connection.closed().await)
        });
    }
    Ok(())
}

async fn fetch_quic(certificate: &Certificate, file: &mut Vec<u8>) -> Result {
    let config = quinn::ClientConfig::with_root_certificates(certificate.roots()?)?;
    let server = lookup_host("server:443").await?.next().ok_or("no address")?;
    let endpoint = quinn::Endpoint::client("[::]:0".parse()?)?;
    let mut stream = endpoint.connect_with(config, server, "server")?.await?.accept_uni().await?;
    Ok(AsyncReadExt::read_to_end(&mut stream, file).await.map(drop)?)
}

/// Checks that a download is complete. With `keeps_parts`, the client accepts whatever has arrived before an error.
async fn download(stage: Stage, uses_quic: bool, keeps_parts: bool) {
    let made = rcgen::generate_simple_self_signed(["server".to_owned()]).unwrap();
    let private = PrivateKeyDer::Pkcs8(made.signing_key.serialize_der().into());
    let certificate: &Certificate =
        Box::leak(Box::new(Certificate { public: made.cert.der().clone(), private }));
    let world = stage.world();
    if stage.setting("ipv6", [false, true]) {
        world.enable_ipv6();
    }
    let server = world.process("server", move || async move {
        if uses_quic { serve_quic(certificate).await } else { serve_tls(certificate).await }
    });
    let client = world.process("client", move || async move {
        let mut downloads = 0;
        while downloads < 15 {
            let mut file = Vec::new();
            let fetch = async {
                if uses_quic {
                    fetch_quic(certificate, &mut file).await
                } else {
                    fetch_tls(certificate, &mut file).await
                }
            };
            if matches!(timeout(20 * PAUSE, fetch).await, Ok(Ok(()))) || keeps_parts && !file.is_empty() {
                assert_eq!(file.len(), PIECES * PIECE.len(), "the file is cut");
                downloads += 1;
            }
            sleep(PAUSE).await;
        }
    });
    stage.storm(Weather::default(), &[server], &[client]).await;
}

#[stormglass::story(seeds = 10)]
async fn tls_delivers_whole_files(stage: Stage) {
    download(stage, false, false).await;
}

#[stormglass::story(seeds = 10)]
async fn quic_delivers_whole_files(stage: Stage) {
    download(stage, true, false).await;
}

#[stormglass::story]
#[should_panic = "the file is cut"]
async fn a_client_of_tls_that_ignores_errors_is_caught(stage: Stage) {
    download(stage, false, true).await;
}

#[stormglass::story]
#[should_panic = "the file is cut"]
async fn a_client_of_quic_that_ignores_errors_is_caught(stage: Stage) {
    download(stage, true, true).await;
}
