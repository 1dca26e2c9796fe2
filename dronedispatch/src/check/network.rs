//! A proxy on each link between a copy and a node. It applies the faults of the schedule whose key a request names.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http::header::{CONNECTION, CONTENT_LENGTH, EXPECT, HOST, TRANSFER_ENCODING, UPGRADE};
use http_body_util::{BodyExt as _, Full, Limited};
use http_client::{Client, Credentials, Options};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use rand::RngExt as _;
use rand::rngs::StdRng;
use service::Shutdown;
use tokio::net::TcpListener;
use tokio::time::sleep;

use super::faults::{CopyId, Cut, Fate, NODES, NodeId};
use super::trace::{Message, Trace};

/// Largest request that a proxy forwards.
const MAX_REQUEST_BYTES: usize = 4 << 20;
/// Longest time for a node's reply. kvfront's long polls take up to 30 s.
const NODE_TIMEOUT: Duration = Duration::from_secs(35);
/// The pause after a failed `accept`, which usually means that all file descriptors are in use.
const ACCEPT_PAUSE: Duration = Duration::from_millis(20);
/// Longest random delay of a request.
const MAX_DELAY_MS: u64 = 60;

/// The links of one copy during one schedule.
#[derive(Debug, Default)]
pub(super) struct Links {
    cut: Option<Cut>,
    /// The requests to each node since the cut began.
    sent: [usize; 3],
    held: usize,
    release: Shutdown,
}

impl Links {
    /// Applies to later requests. Those that are held stay so.
    pub(super) fn set_cut(&mut self, cut: Cut) {
        (self.cut, self.sent) = (Some(cut), [0; 3]);
    }

    /// Whether the cut keeps the copy waiting, or from a quorum.
    pub(super) fn is_stopped(&self) -> bool {
        let is_hit = |node: &&NodeId| self.cut.is_some_and(|cut| self.sent[node.0] > cut.passes[node.0]);
        self.held > 0 || NODES.iter().filter(is_hit).count() >= 2
    }
}

/// A running schedule.
#[derive(Debug, Default)]
pub(super) struct Session {
    pub(super) trace: Trace,
    pub(super) links: [Links; 2],
    /// Chooses faults for the requests that no cut limits.
    pub(super) random: Option<StdRng>,
    /// Whether a request has named the key.
    pub(super) has_seen_key: bool,
    in_flight: usize,
    last_reply: Option<Instant>,
}

impl Session {
    /// Ends the copy's faults, and delivers its held requests.
    pub(super) fn release(&mut self, copy: CopyId) {
        let links = std::mem::take(&mut self.links[copy.0]);
        self.in_flight += links.held;
        links.release.stop();
    }

    /// Whether no request has been on its way to a node for this long.
    pub(super) fn is_quiet_for(&self, time: Duration) -> bool {
        self.in_flight == 0 && self.last_reply.is_none_or(|at| at.elapsed() >= time)
    }

    /// Decides a message's fate. Returns the signal for which it waits if it is held.
    fn admit(&mut self, message: &mut Message) -> Shutdown {
        let links = &mut self.links[message.copy.0];
        message.sent = self.trace.events.len();
        message.fate = match (links.cut, &mut self.random) {
            (Some(cut), _) => cut.fate(message.node, links.sent[message.node.0]),
            (None, None) => Fate::Delivered,
            (None, Some(random)) => match random.random_range(0..20) {
                0 => Fate::Lost,
                1 => Fate::ReplyLost,
                2..6 => Fate::Slowed(random.random_range(1..=MAX_DELAY_MS)),
                _ => Fate::Delivered,
            },
        };
        links.sent[message.node.0] += 1;
        match message.fate {
            Fate::Held => links.held += 1,
            Fate::Lost => {}
            _ => self.in_flight += 1,
        }
        links.release.clone()
    }

    fn finish(&mut self, message: Message) {
        if message.fate != Fate::Lost {
            self.in_flight -= 1;
            self.last_reply = Some(Instant::now());
        }
        self.trace.record_message(message);
    }
}

/// Selects the requests of a session.
#[derive(Debug)]
pub(super) struct Route {
    pub(super) key: String,
    /// Also takes the requests that do not name the key.
    pub(super) is_exclusive: bool,
    pub(super) session: Arc<Mutex<Session>>,
}

#[derive(Debug)]
pub(super) struct Network {
    client: Client,
    /// None while the node is stopped.
    pub(super) node_urls: Mutex<[Option<String>; 3]>,
    pub(super) routes: Mutex<Vec<Route>>,
}

impl Network {
    pub(super) fn new() -> Self {
        Self {
            client: Client::new(&Credentials::default(), Options::new(NODE_TIMEOUT, NODE_TIMEOUT)),
            node_urls: Mutex::default(),
            routes: Mutex::default(),
        }
    }

    /// Starts the proxies of a copy, and returns its `BACKENDS`.
    pub(super) async fn open_links(self: &Arc<Self>, copy: CopyId) -> io::Result<String> {
        let mut backends = Vec::new();
        for node in NODES {
            let listener = TcpListener::bind("127.0.0.1:0").await?;
            backends.push(format!("{node}=http://{}", listener.local_addr()?));
            tokio::spawn(Arc::clone(self).serve(listener, copy, node));
        }
        Ok(backends.join(","))
    }

    async fn serve(self: Arc<Self>, listener: TcpListener, copy: CopyId, node: NodeId) {
        loop {
            let Ok((stream, _)) = listener.accept().await else {
                sleep(ACCEPT_PAUSE).await;
                continue;
            };
            let _ = stream.set_nodelay(true);
            let network = Arc::clone(&self);
            let proxy = service_fn(move |request| Arc::clone(&network).forward(copy, node, request));
            // With `half_close`, hyper does not cancel a request whose sender has gone.
            tokio::spawn(http1::Builder::new().half_close(true).serve_connection(TokioIo::new(stream), proxy));
        }
    }

    /// An error closes the connection without a response.
    async fn forward(
        self: Arc<Self>,
        copy: CopyId,
        node: NodeId,
        request: http::Request<Incoming>,
    ) -> io::Result<http::Response<Full<Bytes>>> {
        let (mut head, body) = request.into_parts();
        let body = Limited::new(body, MAX_REQUEST_BYTES).collect().await.map_err(io::Error::other)?;
        for name in [CONNECTION, CONTENT_LENGTH, EXPECT, HOST, TRANSFER_ENCODING, UPGRADE] {
            head.headers.remove(name);
        }
        let mut message = Message {
            copy,
            node,
            method: head.method,
            path: head.uri.path_and_query().map_or("/", |path| path.as_str()).to_owned(),
            body: body.to_bytes(),
            sent: 0,
            fate: Fate::Delivered,
            reply: None,
        };
        let session = self.session_of(&message);
        let release = session.lock().admit(&mut message);
        match message.fate {
            Fate::Held => release.stopped().await,
            Fate::Slowed(ms) => sleep(Duration::from_millis(ms)).await,
            _ => {}
        }
        let response = match message.fate {
            Fate::Lost => None,
            _ => self.deliver(&message, head.headers).await,
        };
        message.reply = response.as_ref().map(|response| (response.status(), response.body().clone()));
        let response = response.filter(|_| message.fate != Fate::ReplyLost);
        session.lock().finish(message);
        Ok(response.ok_or(io::ErrorKind::ConnectionAborted)?.map(Full::new))
    }

    /// A request of no running schedule gets a session of its own, which has no faults.
    fn session_of(&self, message: &Message) -> Arc<Mutex<Session>> {
        let (body, routes) = (String::from_utf8_lossy(&message.body), self.routes.lock());
        if let Some(route) = routes.iter().find(|route| message.path.contains(&route.key) || body.contains(&route.key))
        {
            route.session.lock().has_seen_key = true;
            return Arc::clone(&route.session);
        }
        let exclusive = routes.iter().find(|route| route.is_exclusive);
        exclusive.map(|route| Arc::clone(&route.session)).unwrap_or_default()
    }

    async fn deliver(&self, message: &Message, headers: http::HeaderMap) -> Option<http::Response<Bytes>> {
        let url = || self.node_urls.lock()[message.node.0].clone();
        let node_url = url()?;
        let request = self.client.request(message.method.clone(), format!("{node_url}{}", message.path));
        let reply = request.headers(headers).body(message.body.clone()).send().await.ok()?;
        let mut response = http::Response::new(());
        (*response.status_mut(), *response.headers_mut()) = (reply.status(), reply.headers().clone());
        response.headers_mut().remove(TRANSFER_ENCODING);
        let body = reply.bytes().await.ok()?;
        // A node that has crashed meanwhile sends no reply.
        (url()? == node_url).then(|| response.map(|()| body.into()))
    }
}
