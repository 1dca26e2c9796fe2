//! A destination that requires a client certificate.

use std::io;
use std::net::SocketAddr;
use std::process::Command;
use std::sync::{Arc, Mutex};

use axum::Router;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd};
use reqwest::Method;
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::pki_types::pem::PemObject;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::server::WebPkiClientVerifier;
use tokio_rustls::rustls::{RootCertStore, ServerConfig};
use tokio_rustls::server::TlsStream;

use super::eventually;
use super::options::{assert_rejected, patch, register, shop};
use super::service::Distributor;

/// An HTTPS server that accepts only clients with a certificate of its authority.
struct Shop {
    url: String,
    authority: CertifiedIssuer<'static, KeyPair>,
    ca_file: NamedTempFile,
    /// The certificate of each connection.
    clients: Arc<Mutex<Vec<CertificateDer<'static>>>>,
}

struct Door {
    listener: TcpListener,
    tls: TlsAcceptor,
    clients: Arc<Mutex<Vec<CertificateDer<'static>>>>,
}

impl axum::serve::Listener for Door {
    type Io = TlsStream<TcpStream>;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Self::Io, SocketAddr) {
        loop {
            let (stream, address) = self.listener.accept().await.unwrap();
            if let Ok(stream) = self.tls.accept(stream).await {
                let certificate = stream.get_ref().1.peer_certificates().unwrap()[0].clone();
                self.clients.lock().unwrap().push(certificate);
                return (stream, address);
            }
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

impl Shop {
    async fn start() -> Self {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.distinguished_name.push(DnType::CommonName, "The shop's authority");
        let authority = CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap();
        let ca_file = NamedTempFile::new().unwrap();
        std::fs::write(&ca_file, authority.pem()).unwrap();
        let mut roots = RootCertStore::empty();
        roots.add(authority.der().clone()).unwrap();
        let key = KeyPair::generate().unwrap();
        let own = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
        let chain = vec![own.signed_by(&key, &authority).unwrap().der().clone()];
        #[expect(deprecated, reason = "ring knows no post-quantum algorithms")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.into(), Arc::clone(&provider));
        let config = ServerConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_client_cert_verifier(verifier.build().unwrap())
            .with_single_cert(chain, PrivateKeyDer::Pkcs8(key.serialize_der().into()));
        let door = Door {
            listener: TcpListener::bind("127.0.0.1:0").await.unwrap(),
            tls: Arc::new(config.unwrap()).into(),
            clients: Arc::default(),
        };
        let (url, clients) = (format!("https://{}/", door.listener.local_addr().unwrap()), Arc::clone(&door.clients));
        tokio::spawn(async move { axum::serve(door, Router::new().fallback(async |_: String| "ok")).await });
        Self { url, authority, ca_file, clients }
    }

    fn flags(&self) -> [String; 2] {
        ["--allow-nets=127.0.0.0/8".to_owned(), format!("--ca-file={}", self.ca_file.path().display())]
    }

    /// The `configuration` for a client with this key.
    fn issue(&self, key: &KeyPair, params: &CertificateParams) -> Value {
        let certificate = params.signed_by(key, &self.authority).unwrap();
        json!({ "client_certificate": certificate.pem(), "client_key": key.serialize_pem() })
    }
}

fn openssl_key(options: &[&str]) -> KeyPair {
    let output = Command::new("openssl").arg("genpkey").args(options).output().expect("openssl must be installed");
    KeyPair::from_pem(&String::from_utf8(output.stdout).unwrap()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs openssl"]
async fn each_kind_of_key_is_presented_until_it_is_removed() {
    let server = Shop::start().await;
    let distributor = Distributor::start_with(&server.flags().each_ref().map(String::as_str)).await;
    let path = register(&distributor, &server.url, json!({})).await;
    let mut issued = Vec::new();
    for options in [
        &["-algorithm", "RSA"][..],
        &["-algorithm", "EC", "-pkeyopt", "ec_paramgen_curve:P-384"],
        &["-algorithm", "ED25519"],
    ] {
        let configuration = server.issue(&openssl_key(options), &CertificateParams::default());
        patch(&distributor, &path, json!({ "configuration": configuration })).await;
        let stored = distributor.get(&path).await;
        assert_eq!(stored["configuration"]["client_certificate"], configuration["client_certificate"]);
        assert_eq!(stored["configuration"]["client_key"], "********");
        patch(&distributor, &path, stored).await;
        for n in 0..2 {
            distributor.status(&distributor.submit("shop", json!(n), json!({})).await, "completed").await;
        }
        let [certificate, key] =
            ["client_certificate", "client_key"].map(|field| configuration[field].as_str().unwrap());
        assert!(!distributor.stores(key.lines().nth(1).unwrap()));
        issued.push(CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap());
    }
    assert_eq!(*server.clients.lock().unwrap(), issued, "one connection for each certificate");

    patch(&distributor, &path, json!({ "health_check": { "endpoint": server.url.clone() + "health" } })).await;
    // The messages alone have made it healthy, so its status says nothing before the first check.
    let checked = eventually("the health check has run", async || {
        Some(distributor.get(&path).await).filter(|shown| shown["last_health_check"].is_string())
    });
    assert_eq!(checked.await["health_status"], "healthy");
    patch(&distributor, &path, json!({ "configuration": { "client_certificate": null } })).await;
    assert!(distributor.get(&path).await["configuration"]["client_key"].is_null());
    // The server rejects the client after the handshake, so an attempt may see the closed connection before the reason.
    let id = distributor.submit("shop", json!(1), json!({ "max_retries": 10 })).await;
    eventually("an attempt misses the certificate", async || {
        let error = distributor.error_of(&id).await;
        error.to_lowercase().contains("certificate").then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_certificate_is_validated_and_follows_to_no_other_server() {
    let server = Shop::start().await;
    let mut distributor = Distributor::start_closed(&server.flags().each_ref().map(String::as_str)).await;
    distributor.act_as(access::CUSTOMER);
    let mut params = CertificateParams::default();
    params.not_after = date_time_ymd(2020, 1, 1);
    let valid = server.issue(&KeyPair::generate().unwrap(), &params);
    let [certificate, key] = ["client_certificate", "client_key"].map(|field| valid[field].as_str().unwrap());
    for (certificate, key, expected) in [
        (json!(certificate), json!(KeyPair::generate().unwrap().serialize_pem()), "does not belong"),
        (json!(certificate), json!("secret"), "expected a private key"),
        (json!(certificate), Value::Null, "client_certificate needs it"),
        (Value::Null, json!(key), "client_key needs it"),
        (json!("text"), json!(key), "expected an X.509 certificate"),
        (json!([certificate, key].concat()), json!(key), "contains a private key"),
    ] {
        let fields = json!({ "configuration": { "client_certificate": certificate, "client_key": key } });
        assert_rejected(&distributor, Method::POST, "/destinations/register", shop(&server.url, fields), expected)
            .await;
    }

    let path = register(&distributor, &server.url, json!({ "configuration": valid })).await;
    let changed = patch(&distributor, &path, json!({ "configuration": { "events": ["*"] } })).await;
    assert!(changed["warnings"].to_string().contains("expired at 2020-01-01"), "{changed}");
    let other = Shop::start().await.url;
    for moved in [json!({ "endpoint": other }), json!({ "endpoints": [other] })] {
        assert_rejected(&distributor, Method::PATCH, &path, json!({ "configuration": moved }), "client_key").await;
    }
}
