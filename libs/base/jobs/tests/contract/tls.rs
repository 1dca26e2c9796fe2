//! Encrypted connections to PostgreSQL.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;

use db::Database;
use db::testing::Server;
use outbound::tls::client_config;
use rustls::ServerConfig;
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, UnixStream};
use tokio_rustls::TlsAcceptor;

use super::{TABLES, postgres};

/// How a client of PostgreSQL asks for encryption.
const SSL_REQUEST: [u8; 8] = [0, 0, 0, 8, 4, 210, 22, 47];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and openssl"]
async fn a_connection_is_encrypted_on_request_and_the_certificate_is_checked() {
    let server = Server::shared().expect("PostgreSQL must be installed");
    let dir = tempfile::tempdir().unwrap();
    let (certificate, key) = new_certificate(dir.path(), "subjectAltName=IP:127.0.0.1");
    let address = encrypted(server.socket(), &certificate, &key).await;
    let plain = server.new_database();
    let name = plain.rsplit('/').next().unwrap();
    let url = format!("postgres://test@{address}/{name}?sslmode=require");

    let error = postgres(&url, TABLES).await.unwrap_err();
    assert!(format!("{error:#}").contains("certificate"), "{error:#}");
    let tls = client_config(Some(&certificate)).unwrap();
    let db = Database::postgres(&url, "shop", TABLES, tls).await.unwrap();
    let rows = db.read(|tx| tx.query("SELECT count(*) FROM jobs", &[])).await.unwrap();
    assert_eq!(rows[0].parse::<i64>().unwrap(), 0);

    let error = postgres(&format!("{plain}?sslmode=require"), TABLES).await.unwrap_err();
    assert!(format!("{error:#}").contains("TLS"), "{error:#}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and openssl"]
async fn sslmode_and_sslrootcert_choose_what_is_checked() {
    let server = Server::shared().expect("PostgreSQL must be installed");
    let plain = server.new_database();
    let name = plain.rsplit('/').next().unwrap();
    let dirs = [(); 3].map(|()| tempfile::tempdir().unwrap());
    let right = new_certificate(dirs[0].path(), "subjectAltName=IP:127.0.0.1");
    let misnamed = new_certificate(dirs[1].path(), "subjectAltName=DNS:db.example");
    let authority = new_certificate(dirs[2].path(), "subjectAltName=IP:127.0.0.1\nbasicConstraints=CA:TRUE");
    // What the server shows, the mode, `sslrootcert`, and whether that is accepted.
    for (shown, mode, root, is_accepted) in [
        (&right, "verify-full", Some(&right), true),
        (&right, "verify-full", None, true),
        (&right, "require", Some(&right), true),
        (&right, "verify-full", Some(&misnamed), false),
        (&right, "verify-ca", Some(&misnamed), false),
        (&misnamed, "verify-ca", Some(&misnamed), true),
        (&misnamed, "verify-ca", None, false),
        (&misnamed, "verify-full", Some(&misnamed), false),
        (&authority, "verify-full", Some(&authority), true),
        (&authority, "verify-ca", Some(&right), false),
    ] {
        let address = encrypted(server.socket(), &shown.0, &shown.1).await;
        let parameter = root.map(|root| format!("&sslrootcert={}", root.0.display()));
        let url = format!("postgres://test@{address}/{name}?sslmode={mode}{}", parameter.unwrap_or_default());
        // The program's own authorities always accept the certificate, and `sslrootcert` replaces them.
        let tls = client_config(Some(&shown.0)).unwrap();
        match Database::postgres(&url, "shop", TABLES, tls).await {
            Ok(_) => assert!(is_accepted, "{url}"),
            Err(error) => assert!(!is_accepted && error.to_string().contains("certificate"), "{url}: {error}"),
        }
    }
}

/// A certificate that signs itself, and its key.
fn new_certificate(dir: &Path, extensions: &str) -> (PathBuf, PathBuf) {
    let settings = dir.join("openssl.cnf");
    let text = format!(
        "[req]\ndistinguished_name=name\nx509_extensions=names\nprompt=no\n[name]\nCN=test\n[names]\n{extensions}\n"
    );
    std::fs::write(&settings, text).unwrap();
    let (certificate, key) = (dir.join("server.pem"), dir.join("server.key"));
    let made = Command::new("openssl")
        .args(["req", "-x509", "-nodes", "-days=2", "-newkey=ec", "-pkeyopt=ec_paramgen_curve:prime256v1"])
        .arg("-config")
        .arg(&settings)
        .arg("-out")
        .arg(&certificate)
        .arg("-keyout")
        .arg(&key)
        .output()
        .expect("openssl must be installed");
    assert!(made.status.success(), "{made:?}");
    (certificate, key)
}

/// An address where the server behind `socket` speaks TLS. PostgreSQL itself encrypts no local sockets.
async fn encrypted(socket: PathBuf, certificate: &Path, key: &Path) -> SocketAddr {
    #[expect(deprecated, reason = "as in `outbound::tls`")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let config = ServerConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(
            vec![CertificateDer::from_pem_file(certificate).unwrap()],
            PrivateKeyDer::from_pem_file(key).unwrap(),
        );
    let acceptor = TlsAcceptor::from(Arc::new(config.unwrap()));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        loop {
            let (mut client, _) = listener.accept().await.unwrap();
            let (acceptor, socket) = (acceptor.clone(), socket.clone());
            tokio::spawn(async move {
                let mut request = [0; 8];
                client.read_exact(&mut request).await.unwrap();
                assert_eq!(request, SSL_REQUEST, "it asks for encryption first");
                client.write_all(b"S").await.unwrap();
                // A client that does not trust the certificate leaves here.
                let Ok(mut client) = acceptor.accept(client).await else {
                    return;
                };
                let mut server = UnixStream::connect(socket).await.unwrap();
                // Either side may end it.
                drop(copy_bidirectional(&mut client, &mut server).await);
            });
        }
    });
    address
}
