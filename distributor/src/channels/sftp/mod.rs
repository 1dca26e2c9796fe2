//! Files on a server, over SFTP.

mod keys;
mod login;

use std::sync::Arc;
use std::time::Instant;

use http::StatusCode;
use outbound::{Outbound, Reply};
use russh::client::{self, GexParams, Handle};
use russh::{AlgorithmKind, Disconnect, cipher, kex};
use russh_sftp::client::SftpSession;
use russh_sftp::client::fs::File;
use tokio::io::AsyncWriteExt;
use tokio::time::timeout;
use url::Url;

use self::keys::{HostKeys, private_key};
use self::login::{Login, Verdict};
use super::failure::{Failure, bad_endpoint};
use super::message::{ATTEMPT_TIMEOUT, Message, done};
use super::report;
use crate::model::destinations::configuration::Configuration;

/// The port of SSH.
const PORT: u16 = 22;
/// The key exchanges, cheapest first, and two extensions that are announced among them. russh's default lacks the NIST curves.
const KEY_EXCHANGES: &[kex::Name] = &[
    kex::CURVE25519,
    kex::CURVE25519_PRE_RFC_8731,
    kex::ECDH_SHA2_NISTP256,
    kex::ECDH_SHA2_NISTP384,
    kex::ECDH_SHA2_NISTP521,
    kex::DH_G14_SHA256,
    kex::DH_GEX_SHA256,
    kex::DH_G16_SHA512,
    kex::EXTENSION_SUPPORT_AS_CLIENT,
    kex::EXTENSION_OPENSSH_STRICT_KEX_AS_CLIENT,
];
/// The smallest, preferred and largest Diffie-Hellman group. The server chooses it, and with it our CPU time.
const GROUP_BITS: [usize; 3] = [2048, 3072, 4096];

/// The server, folder and login for an upload.
pub(super) struct Target {
    host: String,
    port: u16,
    user: String,
    /// It ends with a slash, or is empty. Without a slash in front it is below the home.
    folder: String,
    host_keys: HostKeys,
    login: Login,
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
        let decoded = |text: &str| percent_encoding::percent_decode_str(text).decode_utf8_lossy().into_owned();
        let host_keys = HostKeys::parse(configuration.host_key.as_deref().unwrap_or_default())?;
        let login = match (&configuration.private_key, &configuration.password) {
            (Some(key), _) => Login::Key(Arc::new(private_key(key)?)),
            (None, Some(password)) => Login::Password(password.clone()),
            (None, None) => return Err(bad_endpoint("password or private_key is needed too")),
        };
        let folder = format!("{}/", decoded(url.path()).trim_end_matches('/'));
        Ok(Self {
            port: url.port().unwrap_or(PORT),
            user: decoded(url.username()),
            folder: folder.strip_prefix("/~/").map_or(&*folder, |below| below.trim_start_matches('/')).to_owned(),
            host,
            host_keys,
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
        Err(_) => Err(Failure::Timeout(format!("the server did not finish within {} s", ATTEMPT_TIMEOUT.as_secs()))),
    }
}

/// Connects and logs in. A failure here is an outage: no message could be sent, and the server's operator can fix it.
async fn connect(http: &Outbound, target: &Target) -> Result<(Handle<HostKeys>, SftpSession), Failure> {
    let stream = http.connect(&target.host, target.port).await?;
    let broken = |error: &dyn std::fmt::Display| Failure::Outage(format!("SFTP: {error}"));
    let mut config = client::Config::default();
    config.preferred.key = target.host_keys.algorithms().into();
    config.preferred.kex = KEY_EXCHANGES.into();
    config.preferred.cipher.to_mut().push(cipher::AES_128_GCM);
    let [min, preferred, max] = GROUP_BITS;
    config.gex = GexParams::new(min, preferred, max).map_err(|error| broken(&error))?;
    let session = client::connect_stream(Arc::new(config), stream, target.host_keys.clone()).await;
    let mut session = session.map_err(|error| match error {
        russh::Error::UnknownKey | russh::Error::NoCommonAlgo { kind: AlgorithmKind::Key, .. } => {
            Failure::Outage("the server's key does not match host_key".to_owned())
        }
        error => broken(&error),
    })?;
    let refused = |why: &str| Failure::Outage(format!("the server refuses the login of {:?}{why}", target.user));
    let verdict = target.login.attempt(&mut session, &target.user).await;
    match verdict.map_err(|error| broken(&error))? {
        Verdict::Accepted => {}
        Verdict::Refused => return Err(refused("")),
        Verdict::NeedsMore => return Err(refused(": it asks for more than one password or key")),
    }
    let channel = session.channel_open_session().await.map_err(|error| broken(&error))?;
    channel.request_subsystem(true, "sftp").await.map_err(|error| broken(&error))?;
    let sftp = SftpSession::new(channel.into_stream()).await.map_err(|error| broken(&error))?;
    Ok((session, sftp))
}

async fn write(http: &Outbound, message: &Message) -> Result<String, Failure> {
    let target = Target::new(&message.configuration)?;
    let (session, sftp) = connect(http, &target).await?;
    let broken = |error: &dyn std::fmt::Display| Failure::Rejected(format!("SFTP: {error}"));
    let upload = report::upload(message);
    let name = format!("{}{}", target.folder, upload.name);
    let part = format!("{name}.part");
    let mut file = create(&sftp, &part).await?;
    let written = async {
        file.write_all(&upload.bytes).await?;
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

/// Creates a file, and the folders that it needs.
async fn create(sftp: &SftpSession, path: &str) -> Result<File, Failure> {
    if let Ok(file) = sftp.create(path).await {
        return Ok(file);
    }
    let mut first_failure = None;
    for (end, _) in path.match_indices('/').filter(|(end, _)| *end > 0) {
        let folder = &path[..end];
        // The folder may exist, or another upload may just have made it. An error counts only if the file fails too.
        if let Err(error) = sftp.create_dir(folder).await
            && !sftp.try_exists(folder).await.unwrap_or_default()
        {
            first_failure.get_or_insert(format!("the folder {folder:?} cannot be created: {error}"));
        }
    }
    sftp.create(path).await.map_err(|error| {
        let why = first_failure.unwrap_or_else(|| format!("{path:?} cannot be created: {error}"));
        Failure::Rejected(format!("SFTP: {why}"))
    })
}
