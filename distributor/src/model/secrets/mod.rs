//! How secrets are stored (`vault`), rotated (`keyring`) and hidden in responses (`masking`, `masked_url`).

pub(crate) mod keyring;
pub(crate) mod masked_url;
pub(crate) mod masking;
pub(crate) mod vault;
