//! Parses the entries of `--from-nodes`.

use std::fmt;
use std::str::FromStr;

use http_client::Url;

/// A kvstore's address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::backup) struct NodeUrl(String);

impl NodeUrl {
    pub(super) fn as_str(&self) -> &str {
        &self.0
    }
}

impl FromStr for NodeUrl {
    type Err = &'static str;

    /// Accepts an entry of `BACKENDS` too. Its name has no effect, because a wrong name may be what stopped the cluster.
    fn from_str(entry: &str) -> Result<Self, Self::Err> {
        let text = entry.split_once('=').map_or(entry, |(_, url)| url);
        let url = Url::parse(text).ok().filter(|url| matches!(url.scheme(), "http" | "https"));
        let origin = url.and_then(|url| {
            let origin = url.origin().ascii_serialization();
            (url.as_str().strip_suffix('/') == Some(&origin)).then_some(origin)
        });
        origin.map(Self).ok_or("expected a kvstore's http://HOST:PORT, without a path or a password")
    }
}

impl fmt::Display for NodeUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_a_url_or_an_entry_of_backends() {
        for good in ["http://host:1", " http://HOST:1/", "a=http://host:1"] {
            assert_eq!(good.parse::<NodeUrl>().unwrap().as_str(), "http://host:1");
        }
        for bad in ["", "a", "host:1", "ftp://host", "http://host/kv", "http://u:p@host"] {
            assert!(bad.parse::<NodeUrl>().is_err(), "{bad}");
        }
    }
}
