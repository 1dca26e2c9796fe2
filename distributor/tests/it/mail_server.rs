//! A mail server that records what it gets. It rejects `nobody` with 550, and `full` with 452.
//!
//! It is out of step in a mail to `early`, where it replies 250 to `DATA`, and in one to `late`, where it replies 354 to the content.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use tempfile::NamedTempFile;
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::pki_types::PrivateKeyDer;

/// What the server offers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Security {
    Plain,
    StartTls,
    Implicit,
}

/// A command that a client sent.
#[derive(Debug, Clone)]
pub(crate) struct Command {
    pub(crate) line: String,
    pub(crate) is_encrypted: bool,
}

pub(crate) struct MailServer {
    pub(crate) address: SocketAddr,
    /// The authority that signed its certificate.
    ca_file: NamedTempFile,
    security: Security,
    tls: TlsAcceptor,
    commands: Mutex<Vec<Command>>,
    mails: Mutex<Vec<Vec<String>>>,
}

impl MailServer {
    pub(crate) async fn start(security: Security) -> Arc<Self> {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let (tls, ca_file) = certificates();
        let server = Arc::new(Self {
            address: listener.local_addr().unwrap(),
            ca_file,
            security,
            tls,
            commands: Mutex::default(),
            mails: Mutex::default(),
        });
        let shared = Arc::clone(&server);
        tokio::spawn(async move {
            loop {
                let (client, _) = listener.accept().await.unwrap();
                tokio::spawn(Arc::clone(&shared).serve(client));
            }
        });
        server
    }

    /// The flag that makes the distributor trust this server.
    pub(crate) fn ca_flag(&self) -> String {
        format!("--ca-file={}", self.ca_file.path().display())
    }

    /// The commands that begin with `verb`.
    pub(crate) fn commands(&self, verb: &str) -> Vec<Command> {
        let commands = self.commands.lock().unwrap();
        let fitting = commands.iter().filter(|command| command.line.starts_with(verb));
        fitting.cloned().collect()
    }

    /// The mails that arrived, each as its lines.
    pub(crate) fn mails(&self) -> Vec<Vec<String>> {
        self.mails.lock().unwrap().clone()
    }

    async fn serve(self: Arc<Self>, mut client: TcpStream) -> io::Result<()> {
        const GREETING: &[u8] = b"220 test\r\n";
        if self.security != Security::Implicit {
            client.write_all(GREETING).await?;
            self.converse(&mut client, false).await?;
        }
        let mut client = self.tls.accept(client).await?;
        if self.security == Security::Implicit {
            client.write_all(GREETING).await?;
        }
        self.converse(&mut client, true).await
    }

    /// Answers commands until `STARTTLS`, or until the client closes the connection.
    async fn converse(&self, client: impl AsyncRead + AsyncWrite + Unpin, is_encrypted: bool) -> io::Result<()> {
        let mut lines = BufReader::new(client).lines();
        let mut recipient = String::new();
        while let Some(line) = lines.next_line().await? {
            if line.starts_with("RCPT") {
                recipient.clone_from(&line);
            }
            let response = match line.split(' ').next().unwrap() {
                "EHLO" if self.security == Security::StartTls && !is_encrypted => {
                    "250-test\r\n250-STARTTLS\r\n250 AUTH PLAIN"
                }
                "EHLO" => "250-test\r\n250 AUTH PLAIN",
                "STARTTLS" => return lines.get_mut().write_all(b"220 ready\r\n").await,
                "AUTH" => "235 welcome",
                "RCPT" if line.contains("nobody") => "550 no such user",
                "RCPT" if line.contains("full") => "452 mailbox is full",
                "DATA" if recipient.contains("<early@") => "250 fine",
                "DATA" => {
                    lines.get_mut().write_all(b"354 go on\r\n").await?;
                    let mut mail = Vec::new();
                    while let Some(line) = lines.next_line().await?.filter(|line| line != ".") {
                        mail.push(line);
                    }
                    self.mails.lock().unwrap().push(mail);
                    if recipient.contains("<late@") { "354 go on" } else { "250 kept" }
                }
                _ => "250 fine",
            };
            self.commands.lock().unwrap().push(Command { line, is_encrypted });
            lines.get_mut().write_all(format!("{response}\r\n").as_bytes()).await?;
        }
        Ok(())
    }
}

/// A certificate for 127.0.0.1, and the file of the authority that signed it.
fn certificates() -> (TlsAcceptor, NamedTempFile) {
    let mut authority = CertificateParams::default();
    authority.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    authority.distinguished_name.push(DnType::CommonName, "test authority");
    let authority = CertifiedIssuer::self_signed(authority, KeyPair::generate().unwrap()).unwrap();
    let key = KeyPair::generate().unwrap();
    let request = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    let certificate = request.signed_by(&key, &authority).unwrap();
    let provider = Arc::clone(tls::client_config(None).unwrap().crypto_provider());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(vec![certificate.der().clone()], PrivateKeyDer::Pkcs8(key.serialize_der().into()));
    let ca_file = NamedTempFile::new().unwrap();
    std::fs::write(&ca_file, authority.pem()).unwrap();
    (Arc::new(config.unwrap()).into(), ca_file)
}
