//! Files on a server, over SFTP.

use std::sync::Arc;
use std::time::Instant;

use http::StatusCode;
use outbound::{Outbound, Reply};
use russh::Disconnect;
use russh::client::{self, AuthResult, Handle, Handler};
use russh::keys::{Algorithm, PrivateKey, PrivateKeyWithHashAlg, PublicKey, PublicKeyOrCertificate, decode_secret_key};
use russh_sftp::client::SftpSession;
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;
use url::Url;

use super::failure::{Failure, bad_endpoint};
use super::message::{ATTEMPT_TIMEOUT, Message, done};
use crate::model::configuration::Configuration;

/// The port of SSH.
const PORT: u16 = 22;

/// Accepts only the server whose key is known.
struct PinnedHostKey(PublicKey);

impl Handler for PinnedHostKey {
    type Error = russh::Error;

    async fn check_server_key(&mut self, shown: &PublicKeyOrCertificate) -> Result<bool, Self::Error> {
        Ok(matches!(shown, PublicKeyOrCertificate::PublicKey { key, .. } if key.key_data() == self.0.key_data()))
    }
}

/// The server, folder and login for an upload.
pub(super) struct Target {
    host: String,
    port: u16,
    user: String,
    folder: String,
    host_key: PublicKey,
    login: Login,
}

enum Login {
    Password(String),
    Key(Arc<PrivateKey>),
}

impl Target {
    /// Parses `sftp://USER@SERVER/FOLDER`, the host key and the login.
    pub(super) fn new(configuration: &Configuration) -> error::Result<Self> {
        // The error omits the endpoint, which may contain a password.
        let expected = || bad_endpoint("expected sftp://USER@SERVER/FOLDER, with the password in its own field");
        let url = Url::parse(&configuration.endpoint).map_err(|_| expected())?;
        let host = url.host_str().unwrap_or_default().to_owned();
        if url.scheme() != "sftp" || host.is_empty() || url.username().is_empty() || url.password().is_some() {
            return Err(expected());
        }
        let decoded = |text: &str| {
            percent_encoding::percent_decode_str(text)
                .decode_utf8_lossy()
                .into_owned()
        };
        let host_key = PublicKey::from_openssh(configuration.host_key.as_deref().unwrap_or_default())
            .ok()
            .filter(|key| key.algorithm() == Algorithm::Ed25519)
            .ok_or_else(|| {
                bad_endpoint(
                    "host_key: expected the server's key as `ssh-keyscan -t ed25519` shows it, ssh-ed25519 AAAA…",
                )
            })?;
        let login = match (&configuration.private_key, &configuration.password) {
            (Some(key), _) => {
                let key = decode_secret_key(key, None)
                    .ok()
                    .filter(|key| key.algorithm() == Algorithm::Ed25519);
                let expected =
                    "private_key: expected an Ed25519 key without a password, as `ssh-keygen -t ed25519` writes it";
                Login::Key(Arc::new(key.ok_or_else(|| bad_endpoint(expected))?))
            }
            (None, Some(password)) => Login::Password(password.clone()),
            (None, None) => return Err(bad_endpoint("password or private_key is needed too")),
        };
        Ok(Self {
            port: url.port().unwrap_or(PORT),
            user: decoded(url.username()),
            folder: decoded(url.path()).trim_end_matches('/').to_owned(),
            host,
            host_key,
            login,
        })
    }

    /// The server as a URL, for a check against the outbound rules.
    pub(super) fn server_url(&self) -> String {
        format!("https://{}:{}", self.host, self.port)
    }
}

/// Uploads a message under a temporary name, and renames the file when it is complete.
pub(super) async fn send(http: &Outbound, message: &Message) -> Result<Reply, Failure> {
    let begun = Instant::now();
    match timeout(ATTEMPT_TIMEOUT, write(http, message)).await {
        Ok(written) => written.map(|name| done(StatusCode::CREATED, &name, begun.elapsed())),
        Err(_) => Err(Failure::Timeout(format!(
            "the server did not finish within {} s",
            ATTEMPT_TIMEOUT.as_secs()
        ))),
    }
}

/// Connects and logs in. A failure here is an outage: no message could be sent, and the server's operator can fix it.
async fn connect(http: &Outbound, target: &Target) -> Result<(Handle<PinnedHostKey>, SftpSession), Failure> {
    let stream = http.connect(&target.host, target.port).await?;
    let broken = |error: &dyn std::fmt::Display| Failure::Outage(format!("SFTP: {error}"));
    let known = PinnedHostKey(target.host_key.clone());
    let session = client::connect_stream(Arc::default(), stream, known).await;
    let mut session = session.map_err(|error| match error {
        russh::Error::UnknownKey => Failure::Outage("the server has another key than host_key".to_owned()),
        error => broken(&error),
    })?;
    let login = match &target.login {
        Login::Key(key) => {
            let key = PrivateKeyWithHashAlg::new(Arc::clone(key), None);
            session.authenticate_publickey(&target.user, key).await
        }
        Login::Password(password) => session.authenticate_password(&target.user, password).await,
    };
    if !matches!(login.map_err(|error| broken(&error))?, AuthResult::Success) {
        return Err(Failure::Outage(format!(
            "the server refuses the login of {:?}",
            target.user
        )));
    }
    let channel = session.channel_open_session().await.map_err(|error| broken(&error))?;
    channel
        .request_subsystem(true, "sftp")
        .await
        .map_err(|error| broken(&error))?;
    let sftp = SftpSession::new(channel.into_stream())
        .await
        .map_err(|error| broken(&error))?;
    Ok((session, sftp))
}

async fn write(http: &Outbound, message: &Message) -> Result<String, Failure> {
    let target = Target::new(&message.configuration)?;
    let (session, sftp) = connect(http, &target).await?;
    let broken = |error: &dyn std::fmt::Display| Failure::Rejected(format!("SFTP: {error}"));
    let name = format!("{}/{}", target.folder, message.file_name());
    let part = format!("{name}.part");
    let mut file = sftp.create(&part).await.map_err(|error| broken(&error))?;
    let written = async {
        file.write_all(message.body.as_bytes()).await?;
        file.shutdown().await
    };
    written.await.map_err(|error| broken(&error))?;
    if sftp.rename(&part, &name).await.is_err() {
        // Some servers do not replace a file, and an earlier attempt may have written it.
        drop(sftp.remove_file(&name).await);
        sftp.rename(&part, &name).await.map_err(|error| broken(&error))?;
    }
    drop(session.disconnect(Disconnect::ByApplication, "", "en").await);
    Ok(name)
}
