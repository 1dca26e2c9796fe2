//! The expiry of the certificates in use.

use crate::entrance::Entrance;
use crate::mutual::Tls;
use crate::reloading::Reloadable as _;
use crate::validity::Expiry;

/// The expiry of a program's own certificate.
#[must_use]
pub fn expiry(tls: &Tls) -> Option<Expiry> {
    tls.member.as_ref()?.current().validity()?.expiry()
}

/// The expiry of the public certificate.
#[must_use]
pub fn public_expiry(entrance: &Entrance) -> Option<Expiry> {
    entrance.public.as_ref()?.current().validity()?.expiry()
}
