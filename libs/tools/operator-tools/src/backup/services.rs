//! Finds the distributor and the workflow service.

use anyhow::anyhow;
use http_client::Url;
use service::secrets::hide_passwords;
use snapshot::Service;
use snapshot::client::Client;
use snapshot::protocol::Status;

use super::scope::Scope;
use super::{Args, CREDENTIALS_ADVICE, Part, is_denied};
use crate::ports::{self, Port};
use crate::screen;

impl Args {
    /// Whether the command line names this service.
    pub(super) fn requires(&self, service: Service) -> bool {
        let is_listed = |parts: &Vec<Part>| parts.contains(&service.into());
        self.own_url(service).is_some() || self.parts.as_ref().is_some_and(is_listed)
    }

    /// The service at the first URL where it responds. The error says what happened at each.
    pub(super) async fn find(&self, service: Service) -> anyhow::Result<(Client, Status)> {
        let (mut failures, mut was_denied) = (Vec::new(), false);
        for url in self.urls(service) {
            let client = Client::new(service, &url, &self.credentials(&url)?);
            match client.status().await {
                Ok(status) => {
                    screen::complain(&format!("using the {service} service at {url:?}"));
                    return Ok((client, status));
                }
                Err(error) => {
                    was_denied |= is_denied(&error);
                    failures.push(format!("{}: {error}", hide_passwords(&url)));
                }
            }
        }
        Err(if failures.is_empty() {
            anyhow!("the address of the {service} service is not known; set LB_URL (--lb-url) or --{service}-url")
        } else if was_denied {
            anyhow!("the {service} service denies access ({}). {CREDENTIALS_ADVICE}", failures.join("; "))
        } else {
            anyhow!("the {service} service was not found ({})", failures.join("; "))
        })
    }

    fn own_url(&self, service: Service) -> Option<&String> {
        match service {
            Service::Distributor => self.distributor_url.as_ref(),
            Service::Workflow => self.workflow_url.as_ref(),
        }
    }

    /// Its own port comes before lb's, because `--kv-only` runs no lb. Containers publish only lb.
    fn urls(&self, service: Service) -> Vec<String> {
        if let Some(url) = self.own_url(service) {
            return vec![url.clone()];
        }
        let mut urls = self.beside_kv(match service {
            Service::Distributor => ports::DISTRIBUTOR,
            Service::Workflow => ports::WORKFLOW,
        });
        match &self.lb_url {
            Some(url) => urls.push(service::settings::server_url(url).to_owned()),
            None => urls.extend(self.beside_kv(ports::LB)),
        }
        urls
    }

    /// The URLs of this port on the machines of the kvfronts. A kvfront on an unusual port says nothing about the other ports: what
    /// listens there may belong to another installation.
    fn beside_kv(&self, port: Port) -> Vec<String> {
        let (Ok(base), Ok(kv_urls)) = (self.port_base.known(), self.kv_url(&Scope::Whole)) else {
            return Vec::new();
        };
        let kv_port = ports::KVFRONT.number(base);
        let is_container = kv_port != base + ports::KVFRONT.offset;
        if is_container && port.variable.is_none() {
            return Vec::new();
        }
        let moved = |mut url: Url| {
            url.set_port(Some(port.number(base))).ok()?;
            Some(url.as_str().trim_end_matches('/').to_owned())
        };
        let urls = kv_urls.split(',').filter_map(|url| Url::parse(url.trim()).ok());
        urls.filter(|url| url.port() == Some(kv_port)).filter_map(moved).collect()
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        args: Args,
    }

    fn args(flags: &str) -> Args {
        let words = ["backup", "file"].into_iter().chain(flags.split_whitespace());
        Command::parse_from(words).args
    }

    fn urls(flags: &str) -> Vec<String> {
        args(flags).urls(Service::Workflow)
    }

    #[test]
    fn services_are_looked_for_only_beside_a_kvfront_on_its_usual_port() {
        assert_eq!(urls(""), ["http://127.0.0.1:8400", "http://127.0.0.1:8080"]);
        assert_eq!(urls("--port-base 9500"), ["http://127.0.0.1:9900", "http://127.0.0.1:9580"]);
        assert_eq!(
            urls("--url http://a:9000,http://b:9000"),
            ["http://a:8400", "http://b:8400", "http://a:8080", "http://b:8080"]
        );
        assert_eq!(urls("--url http://a:1234"), [""; 0]);
        assert_eq!(urls("--url http://a:1234 --lb-url http://lb"), ["http://lb"]);
        assert_eq!(urls("--lb-url http://lb --workflow-url http://w"), ["http://w"]);
    }
}
