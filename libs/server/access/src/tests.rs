//! Tests of behaviour that takes hours or days, under a fake clock. `tests/secure/run` tests the rest on the real programs.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use axum::Router;
use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use http_client::{Client, Method, Options};
use kv_client::testing::{Call, FakeKv, Fault};
use ring::signature::{Ed25519KeyPair, KeyPair as _};
use serde_json::{Value, json};
use service::auth::{Right, SecurityArgs};
use service::http::{Limits, Server, serve_router};
use service::metrics::Metrics;
use service::origin_check::DoorArgs;
use service::{Shutdown, Tasks};
use test_support::eventually;
use tokio::net::TcpListener;

use crate::{ADMIN, Access, KeySource, Secret};

const SECRET: &str = "a secret for tests, long enough to be taken";
const START_SEC: u64 = 1_800_000_000;
const HOUR: u64 = 3_600;

struct Installation {
    access: Access,
    url: String,
    now_sec: Arc<AtomicU64>,
    tasks: Tasks,
}

async fn serve(router: Router, limits: Limits) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(serve_router(listener, router, limits, Shutdown::new()));
    url
}

impl Installation {
    async fn start(kv: &FakeKv, issuer: Option<&str>) -> Self {
        Self::start_with(kv, issuer, |_| {}).await
    }

    async fn start_with(kv: &FakeKv, issuer: Option<&str>, configure: impl FnOnce(&mut SecurityArgs)) -> Self {
        let mut door = DoorArgs::default();
        door.security.secure = Some(true);
        door.security.secret.secret = Some(SECRET.to_owned().into());
        door.security.jwt_issuer = issuer.map(str::to_owned);
        door.security.jwt_audience = issuer.map(|_| "us".to_owned());
        configure(&mut door.security);
        let now_sec = Arc::new(AtomicU64::new(START_SEC));
        let time = Arc::clone(&now_sec);
        let clock = Arc::new(move || time.load(Ordering::Relaxed) * 1_000);
        let access = Access::with_clock("gateway", &door, KeySource::Required(&kv.url), clock).unwrap();
        let tasks = Tasks::new(Shutdown::new());
        access.start(&tasks);
        let routes = (access.routes().get("/export", Right::Admin, async || "{}"))
            .delete("/kv", Right::Kv, async || "{}")
            .post("/scenarios/run", Right::View, async || "{}")
            .post("/backup/snapshot", Right::Admin, async || "{}")
            .post("/backup/restore", Right::Admin, async || "{}");
        let router = Server::new(tasks.clone(), Metrics::new("test"), 4_096, access.guard()).router(routes);
        Self { url: serve(router, access.limits()).await, access, now_sec, tasks }
    }

    fn pass(&self, sec: u64) {
        self.now_sec.fetch_add(sec, Ordering::Relaxed);
    }

    async fn send(&self, key: &str, method: Method, path: &str, body: &Value) -> http_client::Response {
        let patience = std::time::Duration::from_secs(30);
        let client = Client::new(&Default::default(), Options::new(patience, patience));
        let request = client.request(method, format!("{}{path}", self.url));
        request.header("x-api-key", key).json(body).send().await.unwrap()
    }

    async fn admin(&self, method: Method, path: &str, body: &Value) -> Value {
        let key = Secret::new(SECRET).key(ADMIN, "default");
        self.send(&key, method, path, body).await.json().await.unwrap()
    }

    /// The id and the secret of a new key.
    async fn key(&self, expires_in_sec: Option<u64>) -> [String; 2] {
        let new = json!({"name": "k", "roles": ["viewer"], "expires_in_sec": expires_in_sec});
        let made = self.admin(Method::POST, "/keys", &new).await;
        ["id", "key"].map(|field| made[field].as_str().unwrap().to_owned())
    }

    async fn log_in(&self, key: &str) -> Option<String> {
        let answer = self.send(key, Method::POST, "/session", &Value::Null).await;
        let cookie = answer.headers().get("set-cookie")?.to_str().unwrap();
        cookie.split(['=', ';']).nth(1).map(str::to_owned)
    }

    async fn status(&self, key: &str) -> u16 {
        let checked = self.access.check(Some(key), Right::AnyKey).await;
        checked.map_or_else(|error| error.status.as_u16(), |_| 200)
    }
}

#[tokio::test]
async fn keys_overlap_after_a_rotation_and_then_expire() {
    let kv = FakeKv::start().await;
    let server = Installation::start(&kv, None).await;
    let [id, old] = server.key(Some(10 * HOUR)).await;
    let session = server.log_in(&old).await.unwrap();
    server.pass(HOUR);
    let rotated = server.admin(Method::POST, &format!("/keys/{id}/rotate?overlap_sec={HOUR}"), &Value::Null).await;
    let new = rotated["key"].as_str().unwrap();
    for (sec, expected) in
        [(HOUR - 1, [200, 200, 200]), (1, [200, 401, 401]), (9 * HOUR - 1, [200, 401, 401]), (1, [401; 3])]
    {
        server.pass(sec);
        assert_eq!([server.status(new).await, server.status(&old).await, server.status(&session).await], expected);
    }
}

#[tokio::test]
async fn sessions_last_twelve_hours_and_links_ten_minutes() {
    let kv = FakeKv::start().await;
    let server = Installation::start(&kv, None).await;
    let link = async || server.access.login_token().await.unwrap().unwrap();
    let (first, late) = (link().await, link().await);
    assert_eq!(server.status(&first).await, 401, "a link is no key");
    let (one, other) = tokio::join!(server.log_in(&first), server.log_in(&first));
    let session = one.xor(other).expect("exactly one log-in");
    assert_eq!(server.log_in(&session).await, None, "a session cannot be renewed");
    server.pass(600);
    assert_eq!(server.log_in(&late).await, None);
    server.pass(12 * HOUR - 601);
    assert_eq!(server.status(&session).await, 200);
    server.pass(1);
    assert_eq!(server.status(&session).await, 401);
}

#[tokio::test]
async fn a_mirror_without_news_for_thirty_seconds_answers_503() {
    let kv = FakeKv::start().await;
    let server = Installation::start(&kv, None).await;
    let [_, key] = server.key(None).await;
    assert_eq!(server.status(&key).await, 200);
    server.tasks.stop().await;
    server.pass(29);
    assert_eq!(server.status(&key).await, 200);
    server.pass(1);
    assert_eq!(server.status(&key).await, 503);
    assert_eq!(server.status(&Secret::new(SECRET).key(crate::METRICS, "default")).await, 200);
}

#[tokio::test]
async fn a_revocation_does_not_wait_for_the_scan_of_other_records() {
    let kv = FakeKv::start().await;
    let server = Installation::start(&kv, None).await;
    let ([id, key], [_, other]) = (server.key(None).await, server.key(None).await);
    let session = server.log_in(&key).await.unwrap();
    assert_eq!(server.status(&session).await, 200);
    // No scan ends during this test.
    (0..5_000).for_each(|number| kv.set(&format!("auth:other:{number}"), &0));
    kv.shorten_pages(1);
    kv.delay(std::time::Duration::from_millis(50));
    server.admin(Method::DELETE, &format!("/keys/{id}"), &Value::Null).await;
    for revoked in [key, session] {
        eventually("it is rejected", async || (server.status(&revoked).await == 401).then_some(())).await;
    }
    assert_eq!(server.status(&other).await, 200);
}

#[tokio::test]
async fn a_server_that_cannot_scan_reads_each_key_and_sees_its_revocation() {
    let kv = FakeKv::start().await;
    let first = Installation::start(&kv, None).await;
    let [id, key] = first.key(None).await;
    let session = first.log_in(&key).await.unwrap();
    kv.fail_next(Call::Scan, 10_000, Fault::Unavailable);
    let server = Installation::start(&kv, None).await;
    for expected in [200, 401] {
        for credential in [&key, &session] {
            eventually("it is checked", async || (server.status(credential).await == expected).then_some(())).await;
        }
        kv.with(|store| store.remove(&crate::record::key_of(&id)));
    }
    assert!(server.tasks.readiness().is_ready());
}

#[tokio::test]
async fn the_audit_log_is_read_in_pages_without_gaps() {
    let kv = FakeKv::start().await;
    let server = Installation::start(&kv, None).await;
    for number in 0..25 {
        server.admin(Method::DELETE, &format!("/keys/{number}"), &Value::Null).await;
    }
    let read = async |query: &str| server.admin(Method::GET, &format!("/audit?{query}"), &Value::Null).await;
    let all = eventually("all entries", async || Some(read("").await).filter(|all| all["count"] == 25)).await;
    let (mut paged, mut query) = (Vec::new(), Some("limit=4".to_owned()));
    while let Some(next) = query {
        let page = read(&next).await;
        paged.extend(page["items"].as_array().unwrap().clone());
        query = page["next"].as_str().map(|next| format!("limit=4&after={next}"));
    }
    assert_eq!(json!(paged), all["items"]);
}

#[tokio::test]
async fn an_issuers_keys_are_read_rarely_and_kept_for_a_day() {
    let pair = |id: u8| Ed25519KeyPair::from_seed_unchecked(&[id; 32]).unwrap();
    let encode = |bytes: &[u8]| BASE64_URL_SAFE_NO_PAD.encode(bytes);
    let (document, reads) = (Arc::new(Mutex::new(Value::Null)), Arc::new(AtomicUsize::new(0)));
    let (served, counted) = (Arc::clone(&document), Arc::clone(&reads));
    let answer = move || {
        counted.fetch_add(1, Ordering::Relaxed);
        std::future::ready(served.lock().unwrap().to_string())
    };
    let url = serve(Router::new().fallback(answer), Limits::default()).await;
    let publish = |id: u8| {
        let key =
            json!({"kty": "OKP", "crv": "Ed25519", "kid": id.to_string(), "x": encode(pair(id).public_key().as_ref())});
        *document.lock().unwrap() = json!({"issuer": url, "jwks_uri": url, "keys": [key]});
    };
    let token = |id: u8| {
        let claims = json!({"iss": url, "aud": "us", "sub": "s", "exp": 2 * START_SEC});
        let parts = [json!({"alg": "EdDSA", "kid": id.to_string()}), claims];
        let signed = parts.map(|part| encode(part.to_string().as_bytes())).join(".");
        format!("{signed}.{}", encode(pair(id).sign(signed.as_bytes()).as_ref()))
    };
    publish(1);
    let kv = FakeKv::start().await;
    let server = Installation::start(&kv, Some(&url)).await;
    eventually("the copy", async || kv.client().get::<Value>("auth:jwks").await.unwrap()).await;
    assert_eq!((server.status(&token(1)).await, server.status(&token(2)).await), (200, 401));

    publish(2);
    let before = reads.load(Ordering::Relaxed);
    server.pass(29);
    assert_eq!((server.status(&token(2)).await, reads.load(Ordering::Relaxed)), (401, before));
    server.pass(1);
    assert_eq!((server.status(&token(2)).await, server.status(&token(1)).await), (200, 401));

    *document.lock().unwrap() = Value::Null;
    assert_eq!(
        Installation::start(&kv, Some(&url)).await.status(&token(2)).await,
        200,
        "started while the issuer is down"
    );
    server.pass(24 * HOUR - 1);
    assert_eq!(server.status(&token(2)).await, 200);
    server.pass(1);
    assert_eq!(server.status(&token(2)).await, 503);
}

#[tokio::test]
async fn settings_name_the_claims_of_roles_and_tenant() {
    let pair = Ed25519KeyPair::from_seed_unchecked(&[1; 32]).unwrap();
    let encode = |bytes: &[u8]| BASE64_URL_SAFE_NO_PAD.encode(bytes);
    let document = Arc::new(Mutex::new(String::new()));
    let served = Arc::clone(&document);
    let answer = move || std::future::ready(served.lock().unwrap().clone());
    let url = serve(Router::new().fallback(answer), Limits::default()).await;
    let key = json!({"kty": "OKP", "crv": "Ed25519", "x": encode(pair.public_key().as_ref())});
    *document.lock().unwrap() = json!({"issuer": url, "jwks_uri": url, "keys": [key]}).to_string();
    let kv = FakeKv::start().await;

    // The roles and the tenant that the token gets, or why it is rejected.
    let identify = async |roles: &str, tenant: Option<&str>, mut claims: Value| {
        let server = Installation::start_with(&kv, Some(&url), |settings| {
            settings.jwt_roles_claim = roles.split_terminator(',').map(str::to_owned).collect();
            settings.jwt_tenant_claim = tenant.map(str::to_owned);
        })
        .await;
        (claims["iss"], claims["aud"]) = (json!(url), json!("us"));
        (claims["sub"], claims["exp"]) = (json!("s"), json!(2 * START_SEC));
        let signed = [json!({"alg": "EdDSA"}), claims].map(|part| encode(part.to_string().as_bytes())).join(".");
        let token = format!("{signed}.{}", encode(pair.sign(signed.as_bytes()).as_ref()));
        eventually("the issuer's keys", async || (server.status(&token).await != 503).then_some(())).await;
        let checked = server.access.authenticator.as_ref().unwrap().check(Some(&token), false).await;
        server.tasks.stop().await;
        match checked {
            Ok(accepted) => format!("{} of {}", json!(accepted.principal.roles), accepted.principal.tenant),
            Err(error) => error.detail,
        }
    };
    let keycloak = json!({
        "scope": "admin", "organization": ["shop"],
        "realm_access": {"roles": ["offline_access", "viewer", "former admin", "service"]},
        "resource_access": {"fleet.example": {"roles": ["kv:zones", "viewer"]}},
    });
    let auth0 = json!({
        "permissions": ["customer"], "https://example.com/roles": ["viewer"], "https://example.com/app": {"shop": 42},
    });
    let entra = json!({"scp": "User.Read customer", "roles": ["operator"], "tid": "72f9-88bf"});
    for (roles, tenant, claims, expected) in [
        ("", None, json!({"scope": "openid customer", "roles": ["admin"]}), r#"["customer"] of default"#),
        ("", None, json!({"scope": ["openid viewer"], "tenant": "a"}), r#"["viewer"] of a"#),
        ("scp, roles", Some("tid"), entra.clone(), r#"["customer","operator"] of 72f9-88bf"#),
        (
            "realm_access.roles,resource_access.fleet.example.roles",
            Some("organization"),
            keycloak,
            r#"["viewer","kv:zones"] of shop"#,
        ),
        (
            "permissions,https://example.com/roles",
            Some("https://example.com/app.shop"),
            auth0,
            r#"["customer","viewer"] of 42"#,
        ),
        ("roles", Some("org"), entra.clone(), r#"["operator"] of default"#),
        ("scp", Some("org"), entra, "no `org`, which JWT_TENANT_CLAIM names"),
        ("", Some("org"), json!({"org": ["a", "b"]}), "`org` has 2 entries"),
        ("", Some("org"), json!({"org": {"a": 1}}), "`org` is not a string"),
    ] {
        let got = identify(roles, tenant, claims).await;
        assert!(got.contains(expected), "{roles} {tenant:?}: {got}");
    }
}

#[test]
fn a_claim_setting_that_cannot_work_is_rejected() {
    for (issuer, name) in [(true, "scp roles"), (true, "realm_access."), (true, ""), (false, "roles")] {
        let mut settings = SecurityArgs {
            secure: Some(true),
            jwt_issuer: issuer.then(|| "https://issuer.example".to_owned()),
            jwt_audience: issuer.then(|| "us".to_owned()),
            jwt_roles_claim: vec![name.to_owned()],
            ..SecurityArgs::default()
        };
        settings.secret.secret = Some(SECRET.to_owned().into());
        let error = settings.validate().unwrap_err().to_string();
        assert!(error.contains("JWT_ROLES_CLAIM") && error.contains(name), "{error}");
    }
}

#[tokio::test]
async fn a_jwt_for_a_server_without_an_issuer_says_so() {
    let kv = FakeKv::start().await;
    let server = Installation::start(&kv, None).await;
    let checked = server.access.check(Some("eyJhbGciOiJSUzI1NiJ9.e30.c2ln"), Right::Metrics).await;
    let error = checked.unwrap_err();
    assert_eq!(error.status, 401);
    assert!(error.detail.contains("JWT_ISSUER is not set"), "{}", error.detail);
}

#[tokio::test]
async fn a_key_that_was_made_with_another_secret_says_so() {
    let kv = FakeKv::start().await;
    let [_, key] = Installation::start(&kv, None).await.key(None).await;
    let other = |settings: &mut SecurityArgs| settings.secret.secret = Some(format!("{SECRET}, but another").into());
    let server = Installation::start_with(&kv, None, other).await;
    let error = eventually("the keys", async || {
        let checked = server.access.check(Some(&key), Right::AnyKey).await;
        checked.err().filter(|error| error.status == 401)
    })
    .await;
    assert!(error.detail.contains("another SECRET"), "{}", error.detail);
}

#[tokio::test]
async fn a_scenario_run_is_not_audited() {
    let kv = FakeKv::start().await;
    let server = Installation::start(&kv, None).await;
    server.admin(Method::POST, "/scenarios/run", &Value::Null).await;
    server.admin(Method::DELETE, "/kv", &Value::Null).await;
    let log = eventually("the later entry", async || {
        Some(server.admin(Method::GET, "/audit", &Value::Null).await).filter(|log| log.to_string().contains("DELETE"))
    })
    .await;
    assert_eq!(log["count"], 1, "{log}");
}

#[tokio::test]
async fn backups_and_restores_are_audited() {
    let kv = FakeKv::start().await;
    let server = Installation::start(&kv, None).await;
    server.admin(Method::GET, "/export", &Value::Null).await;
    for path in ["/backup/snapshot", "/backup/restore"] {
        server.admin(Method::POST, path, &Value::Null).await;
    }
    let log = eventually("all entries", async || {
        Some(server.admin(Method::GET, "/audit", &Value::Null).await).filter(|log| log["count"] == 3)
    })
    .await;
    let events = log["items"].as_array().unwrap().iter();
    let mut events: Vec<_> = events.map(|entry| entry["event"].as_str().unwrap()).collect();
    events.sort_unstable();
    assert_eq!(events, ["backup", "backup", "restore"]);
}

#[tokio::test]
async fn the_entry_of_a_prefix_delete_has_the_prefix_and_no_other_parameter() {
    let kv = FakeKv::start().await;
    let server = Installation::start(&kv, None).await;
    let path = "/kv?after=x&pre%66ix=app:%1B";
    server.admin(Method::DELETE, path, &Value::Null).await;
    let log = eventually("the entry", async || {
        Some(server.admin(Method::GET, "/audit", &Value::Null).await).filter(|log| log["count"] == 1)
    })
    .await;
    assert_eq!(log["items"][0]["what"], "DELETE /kv?prefix=app%3A%1B");
}
