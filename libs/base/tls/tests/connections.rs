//! Handshakes over the loopback address.

#![allow(clippy::unwrap_used, reason = "a panic here is the report")]

use std::io;
use std::time::Duration;

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, DnType, IsCa, KeyIdMethod,
    KeyPair, RevokedCertParams, date_time_ymd,
};
use tempfile::TempDir;
use tls::{ClientCertificate, Entrance, Files, PemFile, Stream, Tls};
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

const DEADLINE: Duration = Duration::from_secs(30);

/// An authority, and a folder with its files.
struct Authority(CertifiedIssuer<'static, KeyPair>, TempDir);

impl Authority {
    fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap());
        Self(issuer.unwrap(), TempDir::new().unwrap())
    }

    fn write(&self, name: &str, pem: &str) -> PemFile {
        std::fs::write(self.1.path().join(name), pem).unwrap();
        PemFile::new("TEST", &self.1.path().join(name))
    }

    fn ca(&self) -> PemFile {
        self.write("ca", &self.0.pem())
    }

    /// Writes the files of `program`, with a certificate for `name`. That is also its serial number.
    fn issue(&self, program: &str, name: &str) -> Files {
        let (mut params, key) = (CertificateParams::new([name.to_owned()]).unwrap(), KeyPair::generate().unwrap());
        params.serial_number = Some(name.as_bytes().to_vec().into());
        Files {
            cert: self.write(program, &params.signed_by(&key, &self.0).unwrap().pem()),
            key: self.write(&format!("{program}.key"), &key.serialize_pem()),
            ca: self.ca(),
            crl: None,
        }
    }

    fn member(&self, name: &str) -> Tls {
        Tls::mutual(self.issue(name, name)).unwrap()
    }

    fn revoke(&self, name: &str) {
        let list = CertificateRevocationListParams {
            this_update: date_time_ymd(2020, 1, 1),
            next_update: date_time_ymd(2100, 1, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: vec![RevokedCertParams {
                serial_number: name.as_bytes().to_vec().into(),
                revocation_time: date_time_ymd(2020, 1, 1),
                reason_code: None,
                invalidity_date: None,
            }],
            key_identifier_method: KeyIdMethod::Sha256,
        };
        self.write("ca", &(self.0.pem() + &list.signed_by(&self.0).unwrap().pem().unwrap()));
    }
}

/// Both ends of a connection: the client's and the server's.
async fn sockets() -> (TcpStream, TcpStream) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
    (client, listener.accept().await.unwrap().0)
}

/// The certificate that `server` sees when `client` calls it by the name `host`.
async fn call(client: &Tls, server: &Tls, host: &str) -> io::Result<ClientCertificate> {
    let (near, far) = sockets().await;
    let (connected, accepted) = tokio::join!(client.connect(near, host), server.accept(far));
    Ok(connected.and(accepted)?.1.unwrap())
}

#[track_caller]
fn assert_rejected(result: io::Result<ClientCertificate>, reason: &str) {
    let error = result.unwrap_err().to_string();
    assert!(error.contains(reason), "{error}");
}

#[tokio::test]
async fn both_sides_need_a_certificate_of_the_authority() {
    let (ours, theirs) = (Authority::new("ours"), Authority::new("theirs"));
    let (client, server) = (ours.member("client"), ours.member("server"));
    let seen = call(&client, &server, "server").await.unwrap();
    assert!(seen.has_name("Client") && !seen.has_name("server"));

    assert_rejected(call(&client, &server, "other").await, "not valid for name");
    assert_rejected(call(&client, &theirs.member("server"), "server").await, "UnknownIssuer");
    let anonymous = Tls::trusting(ours.ca(), None).unwrap();
    assert_rejected(call(&anonymous, &server, "server").await, "no certificates");
    let stranger = Tls::mutual(Files { ca: ours.ca(), ..theirs.issue("client", "client") });
    assert_rejected(call(&stranger.unwrap(), &server, "server").await, "UnknownIssuer");
}

#[tokio::test]
async fn a_renewed_certificate_is_used_without_a_restart() {
    let authority = Authority::new("ours");
    let (client, server) = (authority.member("client"), authority.member("server"));
    authority.issue("server", "renewed");
    let renewed = async { while call(&client, &server, "renewed").await.is_err() {} };
    timeout(DEADLINE, renewed).await.unwrap();
    assert_eq!(server.error(), None);
}

#[tokio::test]
async fn a_revocation_ends_open_connections_and_rejects_further_ones() {
    let authority = Authority::new("ours");
    let [client, other, server] = ["client", "other", "server"].map(|name| authority.member(name));
    let seen = call(&client, &server, "server").await.unwrap();
    authority.revoke("client");
    timeout(DEADLINE, seen.distrusted()).await.unwrap();
    assert_rejected(call(&client, &server, "server").await, "Revoked");
    call(&other, &server, "server").await.unwrap();
}

#[tokio::test]
async fn the_entrance_serves_plain_http_the_public_and_our_own_services() {
    let (ours, public) = (Authority::new("ours"), Authority::new("public"));
    let Files { cert, key, ca, .. } = public.issue("lb", "lb");
    let entrance = Entrance::new(Some((cert, key)), ours.member("lb")).unwrap();
    // Each client trusts only one of the two certificates, which have the same name.
    let (browser, service) = (Tls::trusting(ca, None).unwrap(), ours.member("service"));

    let (near, far) = sockets().await;
    tokio::try_join!(browser.connect(near, "lb"), entrance.accept(far)).unwrap();
    let (near, far) = sockets().await;
    tokio::try_join!(service.connect_internal(near, "lb"), entrance.accept(far)).unwrap();
    let (mut near, far) = sockets().await;
    near.write_all(b"GET").await.unwrap();
    assert!(matches!(entrance.accept(far).await, Ok(Stream::Plain(_))));
}
