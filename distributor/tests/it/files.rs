//! Messages as files: over SFTP, and in a bucket.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use reqwest::Method;
use russh::keys::{Algorithm, PrivateKey};
use russh::server::{self, Auth, ChannelOpenHandle, Handler, Msg, Response, Session};
use russh::{Channel, ChannelId};
use serde_json::{Value, json};
use tokio::io::copy_bidirectional;
use tokio::net::TcpListener;
use tokio::process::Command;

use super::eventually;
use super::receiver::Receiver;
use super::service::Distributor;

/// OpenSSH's program behind each SFTP server (Debian: package `openssh-sftp-server`).
const SFTP_SERVER: &str = "/usr/lib/openssh/sftp-server";

/// One client of the SSH server.
#[derive(Default)]
struct Client(HashMap<ChannelId, Channel<Msg>>);

impl Handler for Client {
    type Error = russh::Error;

    async fn auth_password(&mut self, user: &str, password: &str) -> Result<Auth, Self::Error> {
        Ok(if (user, password) == ("drop", "secret") { Auth::Accept } else { Auth::reject() })
    }

    /// Like PAM, it ends with a round without prompts. The user `two-factor` is asked for a code instead.
    async fn auth_keyboard_interactive<'a>(
        &'a mut self,
        user: &str,
        _: &str,
        response: Option<Response<'a>>,
    ) -> Result<Auth, Self::Error> {
        let ask = |prompt: Option<&'static str>| Auth::Partial {
            name: "".into(),
            instructions: "".into(),
            prompts: prompt.into_iter().map(|text| (text.into(), false)).collect(),
        };
        Ok(match response.map(Vec::from_iter).as_deref() {
            None => ask(Some("Password: ")),
            Some([answer]) if answer == "secret" => ask((user == "two-factor").then_some("Code: ")),
            Some([]) => Auth::Accept,
            Some(_) => Auth::reject(),
        })
    }

    async fn channel_open_session(
        &mut self,
        channel: Channel<Msg>,
        reply: ChannelOpenHandle,
        _: &mut Session,
    ) -> Result<(), Self::Error> {
        self.0.insert(channel.id(), channel);
        reply.accept().await;
        Ok(())
    }

    async fn subsystem_request(&mut self, id: ChannelId, name: &str, session: &mut Session) -> Result<(), Self::Error> {
        assert_eq!(name, "sftp");
        let mut server =
            Command::new(SFTP_SERVER).stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
        let mut client = self.0.remove(&id).unwrap().into_stream();
        session.channel_success(id)?;
        let (input, output) = (server.stdin.take().unwrap(), server.stdout.take().unwrap());
        tokio::spawn(async move {
            let mut pipes = tokio::io::join(output, input);
            // The client may hang up.
            drop(copy_bidirectional(&mut client, &mut pipes).await);
            drop(server);
        });
        Ok(())
    }
}

/// An SSH server. Returns its port and its public key.
async fn ssh_server() -> (u16, String) {
    let key = PrivateKey::random(&mut rand::rng(), Algorithm::Ed25519).unwrap();
    let public = key.public_key().to_openssh().unwrap();
    let mut config = server::Config::default();
    config.keys = vec![key];
    config.auth_rejection_time = Duration::ZERO;
    let config = Arc::new(config);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            let session = server::run_stream(Arc::clone(&config), stream, Client::default());
            tokio::spawn(async move {
                if let Ok(session) = session.await {
                    drop(session.await);
                }
            });
        }
    });
    (port, public)
}

fn files(folder: &Path) -> Vec<PathBuf> {
    std::fs::read_dir(folder).unwrap().map(|file| file.unwrap().path()).collect()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs OpenSSH"]
async fn a_file_has_its_name_only_when_it_is_complete() {
    assert!(Path::new(SFTP_SERVER).exists(), "{SFTP_SERVER} is missing (Debian package openssh-sftp-server)");
    let (port, host_key) = ssh_server().await;
    let distributor = Distributor::start().await;
    let inbox = tempfile::tempdir().unwrap();
    let register = |name: &str, host_key: &str, password: &str| {
        let body = json!({ "name": name, "protocol": "SFTP", "configuration": {
            "endpoint": format!("sftp://drop@127.0.0.1:{port}{}", inbox.path().display()),
            "host_key": host_key, "password": password,
        } });
        distributor.call(Method::POST, "/destinations/register", body)
    };
    let (status, refused) = register("no-key", "", "secret").await;
    assert!(status == 400 && refused["message"].as_str().unwrap().contains("host_key"), "{refused}");
    assert_eq!(register("lake", &host_key, "secret").await.0, 201);

    let text = "x".repeat(900_000);
    let mut sent = Vec::new();
    for n in 0..5 {
        sent.push(distributor.submit("lake", json!({ "n": n, "text": text }), json!({})).await);
    }
    eventually("five files", async || {
        let complete: Vec<PathBuf> =
            files(inbox.path()).into_iter().filter(|path| path.extension().is_some_and(|end| end == "json")).collect();
        for path in &complete {
            let message: Value = serde_json::from_slice(&std::fs::read(path).unwrap()).expect("never half a file");
            assert_eq!(message["data"]["text"], text);
        }
        (complete.len() == 5).then_some(())
    })
    .await;
    for id in &sent {
        distributor.status(id, "completed").await;
    }
    assert_eq!(files(inbox.path()).len(), 5, "nothing else is left");

    // Another server, and a wrong password: nothing is sent, and it waits for the repair.
    let other_key = PrivateKey::random(&mut rand::rng(), Algorithm::Ed25519).unwrap();
    let other_key = other_key.public_key().to_openssh().unwrap();
    for (name, key, password, why) in [
        ("imposter", &other_key, "secret", "does not match host_key"),
        ("login", &host_key, "wrong", "refuses the login"),
    ] {
        assert_eq!(register(name, key, password).await.0, 201);
        let id = distributor.submit(name, json!(1), json!({})).await;
        eventually(why, async || {
            let status = distributor.get(&format!("/distribution/{id}/status")).await;
            let error = status["destinations"][0]["error_message"].as_str()?;
            error.contains(why).then_some(())
        })
        .await;
    }
    assert_eq!(files(inbox.path()).len(), 5);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs OpenSSH"]
async fn a_password_is_also_given_at_a_prompt() {
    let (port, host_key) = ssh_server().await;
    let distributor = Distributor::start().await;
    let inbox = tempfile::tempdir().unwrap();
    let send_as = async |user: &str| {
        let endpoint = format!("sftp://{user}@127.0.0.1:{port}{}", inbox.path().display());
        let body = json!({ "name": user, "protocol": "SFTP",
            "configuration": { "endpoint": endpoint, "host_key": host_key, "password": "secret" } });
        let (status, response) = distributor.call(Method::POST, "/destinations/register", body).await;
        assert_eq!(status, 201, "{response}");
        distributor.submit(user, json!(1), json!({})).await
    };
    distributor.status(&send_as("prompted").await, "completed").await;
    let error = distributor.error_of(&send_as("two-factor").await).await;
    assert!(error.contains("asks for more than one password"), "{error}");
    assert_eq!(files(inbox.path()).len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_object_is_put_into_the_bucket() {
    let distributor = Distributor::start().await;
    let store = Receiver::start().await;
    let endpoint = store.url().replace("/hook", "/lake/orders/");
    let body = json!({ "name": "lake", "protocol": "S3", "configuration": {
        "endpoint": endpoint, "region": "eu-south-1", "access_key": "AKIA", "secret_key": "secret" } });
    let (status, answer) = distributor.call(Method::POST, "/destinations/register", body).await;
    assert_eq!(status, 201, "{answer}");
    let id = distributor.submit("lake", json!({ "n": 1 }), json!({})).await;
    distributor.status(&id, "completed").await;
    let put = store.received().remove(0);
    assert_eq!((put.method.as_str(), &put.body["data"]["n"]), ("PUT", &json!(1)));
    let (path, query) = put.target.split_once('?').unwrap();
    assert!(path.starts_with("/lake/orders/report-") && path.ends_with(".json"), "{path}");
    assert!(query.contains("AKIA%2F") && query.contains("eu-south-1") && query.contains("X-Amz-Signature="), "{query}");
    assert!(!query.contains("secret"));
}
