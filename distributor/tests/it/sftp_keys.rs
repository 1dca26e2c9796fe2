//! The keys and folders of SFTP, against OpenSSH.

use reqwest::Method;
use serde_json::json;

use super::service::Distributor;
use super::sshd::Sshd;

const REGISTER: &str = "/destinations/register";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs OpenSSH"]
async fn each_kind_of_key_logs_in_and_folders_are_made() {
    let server = Sshd::start().await;
    let distributor = Distributor::start().await;
    let absolute = format!("{}/from/root/", server.home().display());
    let cases: [(&[&str], &[&str], &str, &str); 7] = [
        (&[], &["-t", "ed25519"], "/~", ""),
        (&["-t", "rsa"], &["-t", "rsa", "-b", "2048"], "/~/in/new%20orders", "in/new orders/"),
        (&["-t", "ecdsa"], &["-t", "ecdsa"], &absolute, "from/root/"),
        (&["-H"], &["-t", "rsa", "-b", "2048", "-m", "PEM"], "/~/a/", "a/"),
        (&[], &["-t", "rsa", "-b", "2048", "-m", "PKCS8"], "/~/b", "b/"),
        (&[], &["-t", "ecdsa", "-b", "384", "-m", "PEM"], "/~/c", "c/"),
        (&[], &["-t", "ecdsa", "-b", "521", "-m", "PKCS8"], "/~/d", "d/"),
    ];
    for (number, (scan, keygen, path, folder)) in cases.into_iter().enumerate() {
        let name = format!("server-{number}");
        let body = server.destination(&name, path, &server.scan(scan).await, &server.user_key(keygen).await);
        let (status, response) = distributor.call(Method::POST, REGISTER, body).await;
        assert_eq!(status, 201, "{keygen:?}: {response}");
        let id = distributor.submit(&name, json!(number), json!({})).await;
        distributor.status(&id, "completed").await;
        let (files, start) = (server.files(), format!("{folder}report-"));
        assert!(files.iter().any(|(name, _)| name.starts_with(&start)), "{start}: {files:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs OpenSSH"]
async fn unusable_keys_and_folders_say_why() {
    let server = Sshd::start().await;
    let distributor = Distributor::start().await;
    let (host_key, key) = (server.scan(&["-t", "ecdsa"]).await, server.user_key(&["-t", "ed25519"]).await);
    let locked = server.user_key(&["-t", "ecdsa", "-N", "passphrase"]).await;
    for (host_key, key, why) in [
        ("# 127.0.0.1:22 SSH-2.0-OpenSSH_9.2", &*key, "no such key"),
        ("# a comment\nserver ssh-rsa AAAA", &key, "line 2 is damaged"),
        (&format!("@revoked {}", host_key.lines().last().unwrap()), &key, "revoked"),
        (&host_key, &locked, "it has a passphrase"),
        (&host_key, "secret", "private_key: it cannot be read"),
    ] {
        let body = server.destination("wrong", "/~", host_key, key);
        let (status, response) = distributor.call(Method::POST, REGISTER, body).await;
        assert!(status == 400 && response["message"].as_str().unwrap().contains(why), "{why}: {response}");
    }

    let other_key = Sshd::start().await.scan(&[]).await;
    std::fs::write(server.home().join("file"), "").unwrap();
    for (name, path, host_key, why) in [
        ("imposter", "/~", &other_key, "does not match host_key"),
        ("blocked", "/~/file/below", &host_key, "\"file/below\" cannot be created"),
    ] {
        let body = server.destination(name, path, host_key, &key);
        assert_eq!(distributor.call(Method::POST, REGISTER, body).await.0, 201);
        let id = distributor.submit(name, json!(1), json!({})).await;
        let error = distributor.error_of(&id).await;
        assert!(error.contains(why), "{error}");
    }
    assert_eq!(server.files().len(), 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs OpenSSH"]
async fn servers_without_curve25519_are_reached() {
    let server = Sshd::start().await;
    let distributor = Distributor::start().await;
    let kind = ["-t", "ed25519"];
    let body = server.destination("lake", "/~", &server.scan(&kind).await, &server.user_key(&kind).await);
    assert_eq!(distributor.call(Method::POST, REGISTER, body).await.0, 201);
    for (exchange, cipher) in [
        ("ecdh-sha2-nistp256", "aes128-gcm@openssh.com"),
        ("ecdh-sha2-nistp384", "aes256-gcm@openssh.com"),
        ("ecdh-sha2-nistp521", "aes128-ctr"),
        ("diffie-hellman-group14-sha256", "aes256-ctr"),
        ("diffie-hellman-group-exchange-sha256", "aes256-ctr"),
        ("diffie-hellman-group16-sha512", "aes256-ctr"),
    ] {
        server.configure(&format!("KexAlgorithms {exchange}\nCiphers {cipher}"));
        let id = distributor.submit("lake", json!(exchange), json!({})).await;
        distributor.status(&id, "completed").await;
    }
}
