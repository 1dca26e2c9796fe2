//! Who sends a request, and what they may do.
//!
//! Each route is declared with a [`Right`] (see [`crate::http::Routes`]). A [`Principal`] has [`Role`]s, which grant rights. The
//! [`Guard`] finds the principal of a request and compares the two; the crate `access` implements it. An open installation has no guard:
//! everybody is tenant `default` and may do everything.

mod closed;
mod principal;
mod roles;
pub(crate) mod settings;
mod tenant;

use std::fmt::Debug;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;

pub use closed::{closed_marker_in, keep_closed};
pub use principal::{Identity, Principal};
pub use roles::{KvAccess, Right, Role};
pub use settings::{ClientArgs, SecretArgs, SecurityArgs, TlsArgs};
pub use tenant::{DEFAULT_TENANT, TENANT_FIELD, belongs_to, check_tenant, tenant_of};

/// The only service that may use [`Right::Replicate`]: the name in its key and in its certificate.
pub const COORDINATOR: &str = "kvfront";

/// The future answer to a request.
pub type Answer = Pin<Box<dyn Future<Output = Response> + Send>>;

/// The handler for a request that the guard admits.
pub type Next = Box<dyn FnOnce(Request) -> Answer + Send>;

/// Stands in front of every handler of a server that asks for keys or certificates.
pub trait Guard: Debug + Send + Sync {
    /// Refuses the request, or calls `next` with its [`Principal`] among its extensions.
    fn protect(self: Arc<Self>, right: Right, request: Request, next: Next) -> Answer;
}

/// The other end of a request's connection. Guards find it among the request's extensions.
#[derive(Debug, Clone, Copy)]
pub struct Peer {
    /// Its address.
    pub ip: IpAddr,
    /// It has shown a certificate with the name [`COORDINATOR`].
    pub is_coordinator: bool,
}
