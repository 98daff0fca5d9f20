//! The server under test: this webhook in its own process, or another webhook server on this machine.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use http_body_util::{BodyExt, Full};
use hyper_util::rt::{TokioExecutor, TokioIo};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::{DigitallySignedStruct, SignatureScheme};

use crate::common::{CLUSTER, CONVERT};

type Http1 = hyper::client::conn::http1::SendRequest<Full<bytes::Bytes>>;

/// What requests are sent through.
#[derive(Clone)]
pub(crate) enum Sender {
    /// Connections that wait for their next request; one more is opened when there is none. So the API server asks a
    /// webhook that a Service leads to (kubernetes issue 75791: HTTP/2 would not spread over the replicas).
    Http1(Arc<Mutex<Vec<Http1>>>),
    /// One connection for all, as the API server asks one at a local URL.
    Http2(hyper::client::conn::http2::SendRequest<Full<bytes::Bytes>>),
}

/// A server and the process that it is.
pub(crate) struct Target {
    address: String,
    pid: u32,
    /// When it was started, if we did that.
    pub begun: Option<Instant>,
    convert: String,
    admit: String,
    child: Option<Child>,
}

impl Drop for Target {
    fn drop(&mut self) {
        if let Some(child) = &mut self.child {
            drop(child.stdin.take());
            let _ = child.wait();
        }
    }
}

impl Target {
    /// A new process of this program that serves.
    pub(crate) fn own() -> Self {
        Self::started(Command::new(std::env::current_exe().unwrap()).arg(crate::SERVER))
    }

    /// A new process of another program, whose argument is the port, and which says where it serves in its first line.
    pub(crate) fn peer(program: &str) -> Self {
        let free = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
        Self::started(Command::new(program).arg(free.to_string()).stderr(Stdio::null()))
    }

    fn started(command: &mut Command) -> Self {
        let begun = Instant::now();
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        Self {
            address: line.trim().to_owned(),
            pid: child.id(),
            begun: Some(begun),
            convert: CONVERT.to_owned(),
            admit: CLUSTER.to_owned(),
            child: Some(child),
        }
    }

    /// The server at `https://HOST:PORT`, which runs on this machine.
    pub(crate) fn at(url: &str, convert: Option<&String>, admit: Option<&String>) -> Self {
        let address =
            url.strip_prefix("https://").expect("--against takes https://HOST:PORT").trim_end_matches('/');
        let port = address.rsplit(':').next().and_then(|p| p.parse().ok()).expect("--against needs a port");
        let pid =
            listener(port).unwrap_or_else(|| panic!("no process of this machine listens on port {port}"));
        Self {
            address: address.to_owned(),
            pid,
            begun: None,
            convert: convert.map_or(CONVERT, String::as_str).to_owned(),
            admit: admit.map_or(CLUSTER, String::as_str).to_owned(),
            child: None,
        }
    }

    /// Requests of HTTP/1.1 on connections that are kept. One is open before it is needed.
    pub(crate) async fn http1(&self) -> Sender {
        Sender::Http1(Arc::new(Mutex::new(vec![dial_http1(&self.address).await])))
    }

    /// Requests of HTTP/2 on one connection.
    pub(crate) async fn http2(&self) -> Sender {
        let tls = dial(&self.address, b"h2").await;
        let (sender, connection) = hyper::client::conn::http2::Builder::new(TokioExecutor::new())
            .initial_stream_window_size(8 << 20)
            .initial_connection_window_size(16 << 20)
            .handshake(tls)
            .await
            .unwrap();
        tokio::spawn(connection);
        Sender::Http2(sender)
    }

    /// Has a review converted.
    pub(crate) async fn convert(&self, sender: &Sender, body: bytes::Bytes) -> bytes::Bytes {
        ask(self.address.clone(), sender.clone(), self.convert.clone(), body).await
    }

    /// Returns a future, to be spawned, that submits a review.
    pub(crate) fn admit(
        &self,
        sender: &Sender,
        body: bytes::Bytes,
    ) -> impl Future<Output = bytes::Bytes> + use<> {
        ask(self.address.clone(), sender.clone(), self.admit.clone(), body)
    }

    /// Processor time that all its threads took so far.
    pub(crate) fn cpu(&self) -> Duration {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.pid)).unwrap();
        let of = |path: std::path::PathBuf| -> Option<u64> {
            std::fs::read_to_string(path.join("schedstat")).ok()?.split(' ').next()?.parse().ok()
        };
        Duration::from_nanos(threads.filter_map(|t| of(t.unwrap().path())).sum())
    }

    /// Resident memory in MB.
    pub(crate) fn resident(&self) -> f64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid)).unwrap();
        let line = status.lines().find(|l| l.starts_with("VmRSS")).unwrap();
        line.split_whitespace().nth(1).unwrap().parse::<f64>().unwrap() / 1024.0
    }
}

/// A TLS connection. Whose certificate it is does not matter to what serving costs.
async fn dial(
    address: &str,
    protocol: &[u8],
) -> TokioIo<tokio_rustls::client::TlsStream<tokio::net::TcpStream>> {
    let provider = Arc::new(holdfast_webhook::crypto_provider());
    let mut config = rustls::ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(Anyone))
        .with_no_client_auth();
    config.alpn_protocols = vec![protocol.to_vec()];
    let stream = tokio::net::TcpStream::connect(address).await.unwrap();
    stream.set_nodelay(true).unwrap();
    let name = ServerName::try_from("localhost").unwrap();
    TokioIo::new(tokio_rustls::TlsConnector::from(Arc::new(config)).connect(name, stream).await.unwrap())
}

async fn dial_http1(address: &str) -> Http1 {
    let (sender, connection) =
        hyper::client::conn::http1::handshake(dial(address, b"http/1.1").await).await.unwrap();
    tokio::spawn(connection);
    sender
}

async fn ask(address: String, sender: Sender, path: String, body: bytes::Bytes) -> bytes::Bytes {
    let request = |uri: String| {
        http::Request::post(uri)
            .header("host", "localhost")
            .header("content-type", "application/json")
            .body(Full::new(body))
            .unwrap()
    };
    match sender {
        Sender::Http2(mut sender) => {
            sender.ready().await.unwrap();
            let request = request(format!("https://localhost{path}"));
            answered(sender.send_request(request).await.unwrap(), &path).await
        }
        Sender::Http1(idle) => {
            let kept = idle.lock().unwrap().pop();
            let mut sender = match kept {
                Some(sender) => sender,
                None => dial_http1(&address).await,
            };
            sender.ready().await.unwrap();
            let answer = answered(sender.send_request(request(path.clone())).await.unwrap(), &path).await;
            idle.lock().unwrap().push(sender);
            answer
        }
    }
}

/// The body of an answer. With another status than 200 nothing can be measured: most often the path is another there.
async fn answered(response: http::Response<hyper::body::Incoming>, path: &str) -> bytes::Bytes {
    let status = response.status();
    let body = response.into_body().collect().await.unwrap().to_bytes();
    if status != 200 {
        let response_text = String::from_utf8_lossy(&body);
        eprintln!(
            "{path} was answered with {status}: {}\n--convert-path and --admit-path (make: CONVERT_PATH, ADMIT_PATH) say where a server converts and judges",
            response_text.chars().take(200).collect::<String>().trim()
        );
        std::process::exit(1);
    }
    body
}

/// The process that listens on a port, by the sockets that each process has open.
fn listener(port: u16) -> Option<u32> {
    const LISTENING: &str = "0A";
    let sockets: Vec<String> = ["/proc/net/tcp", "/proc/net/tcp6"]
        .iter()
        .filter_map(|table| std::fs::read_to_string(table).ok())
        .flat_map(|table| table.lines().skip(1).map(str::to_owned).collect::<Vec<_>>())
        .filter_map(|line| {
            let fields: Vec<&str> = line.split_whitespace().collect();
            let here = fields.get(1)?.ends_with(&format!(":{port:04X}")) && *fields.get(3)? == LISTENING;
            here.then(|| format!("socket:[{}]", fields.get(9)?).into()).flatten()
        })
        .collect();
    std::fs::read_dir("/proc").ok()?.flatten().find_map(|process| {
        let pid = process.file_name().to_str()?.parse().ok()?;
        let open = std::fs::read_dir(process.path().join("fd")).ok()?;
        let mut links = open.flatten().filter_map(|fd| std::fs::read_link(fd.path()).ok());
        links.any(|link| sockets.iter().any(|socket| link.as_os_str() == socket.as_str())).then_some(pid)
    })
}

/// Trusts every certificate: the load is between processes of one machine and means nothing.
#[derive(Debug)]
struct Anyone;

impl ServerCertVerifier for Anyone {
    fn verify_server_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: &ServerName<'_>,
        _: &[u8],
        _: UnixTime,
    ) -> Result<ServerCertVerified, rustls::Error> {
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn verify_tls13_signature(
        &self,
        _: &[u8],
        _: &CertificateDer<'_>,
        _: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        Ok(HandshakeSignatureValid::assertion())
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        holdfast_webhook::crypto_provider().signature_verification_algorithms.supported_schemes()
    }
}
