//! The HTTP client for the services that workflows call.

mod own_services;
mod requests;
pub(crate) mod responses;

pub(crate) use self::requests::{ServiceClient, ServiceRequest};
