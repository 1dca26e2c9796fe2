//! The HTTP client for the services that workflows call.

mod internal;
mod requests;
pub(crate) mod responses;

pub(crate) use self::requests::{ServiceClient, ServiceRequest};
