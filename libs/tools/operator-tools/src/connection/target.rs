//! The address that a command uses, and the variables that name another installation.
//!
//! Only the text of URLs is compared. Asking the other address who it is would send credentials to a server that nobody has chosen.

use anyhow::Context as _;
use http_client::{Credentials, Url};
use service::origin_check::leads_here;
use service::secrets::hide_passwords;
use service::settings::server_url;

use super::lookup::{Endpoint, Lookup, VARIABLES, value_of};
use super::question::{self, Declined};
use crate::gateway::{API_V1, Gateway};
use crate::ports::PortBase;
use crate::screen;

/// What a command would do to the wrong installation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    /// It reads, adds something, or holds a lock.
    Harmless,
    /// It deletes, replaces or changes something that exists.
    Destructive,
}

#[derive(Debug)]
pub(crate) struct Target {
    /// One URL, or several kvfronts separated by commas.
    pub(crate) url: String,
    /// One for each ignored setting that names another installation.
    pub(crate) warnings: Vec<String>,
    endpoint: Endpoint,
    /// The variable and the flag that choose it.
    setting: String,
}

impl Target {
    /// `given` is the parsed value of the lookup's flag, which may come from a variable. Blocks while its host names are resolved.
    pub(crate) fn choose(lookup: &Lookup, given: Option<&str>, base: PortBase) -> anyhow::Result<Self> {
        Self::unresolved(lookup, given, base).inspect(|target| super::dns::resolve(&target.url))
    }

    /// [`Self::choose`] without the wait for DNS.
    pub(crate) fn unresolved(lookup: &Lookup, given: Option<&str>, base: PortBase) -> anyhow::Result<Self> {
        let is_flag = given.is_some() && lookup.is_flag_given();
        Self::in_environment(lookup, given, base, |variable| value_of(variable).filter(|_| !is_flag))
    }

    fn in_environment(
        lookup: &Lookup,
        given: Option<&str>,
        base: PortBase,
        value_of: impl Fn(&str) -> Option<String>,
    ) -> anyhow::Result<Self> {
        let endpoint = lookup.endpoint;
        let from_variable = lookup.variables.iter().find_map(|variable| value_of(variable));
        let urls = base.url(given.or(from_variable.as_deref()), endpoint.ports()[0])?;
        let mut target = Self {
            url: urls.split(',').map(server_url).collect::<Vec<_>>().join(","),
            warnings: Vec::new(),
            endpoint,
            setting: format!("{} ({})", lookup.variable(), lookup.flag),
        };
        if given.is_some() && given != from_variable.as_deref() {
            // A flag leaves no doubt.
            return Ok(target);
        }
        let own = Site::all(&target.url, endpoint, base);
        for (variable, its_endpoint) in VARIABLES {
            // An installation's API and KV can be anywhere, so they only contradict each other if one is the default.
            let is_comparable = its_endpoint == endpoint || from_variable.is_none();
            if let Some(urls) = value_of(variable).filter(|urls| is_comparable && *urls != target.url)
                && !Site::all(&urls, its_endpoint, base).iter().any(|site| own.contains(site))
            {
                target.note_ignored(variable, &urls);
            }
        }
        if base.is_moved() && own.iter().all(|site| site.unusual_port.is_some()) {
            target.note_ignored("PORT_BASE (--port-base)", &base.port_base.to_string());
        }
        Ok(target)
    }

    fn note_ignored(&mut self, setting: &str, value: &str) {
        self.warnings.push(format!(
            "warning: {setting} is {:?}, but is not used here; choose {} with {}",
            hide_passwords(value),
            self.endpoint.name(),
            self.setting
        ));
    }

    /// Prints the target and the warnings to standard error.
    pub(crate) fn announce(&self) {
        screen::complain(&format!("using {self}"));
        self.warn();
    }

    pub(crate) fn warn(&self) {
        for warning in &self.warnings {
            screen::complain(warning);
        }
    }

    /// Announces the target. After a warning, a destructive command in a terminal also asks whether to continue.
    pub(crate) async fn confirm(&self, effect: Effect) -> Result<(), Declined> {
        self.announce();
        if effect == Effect::Destructive && !self.warnings.is_empty() {
            question::ask(&format!("Continue with {self}?")).await?;
        }
        Ok(())
    }

    pub(crate) fn client(&self, credentials: &Credentials) -> anyhow::Result<Gateway> {
        Gateway::new(&self.url, credentials).with_context(|| self.setting.clone())
    }
}

impl std::fmt::Display for Target {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} at {:?}", self.endpoint.name(), hide_passwords(&self.url))
    }
}

/// The parts of a URL that tell installations apart.
#[derive(Debug, PartialEq, Eq)]
struct Site {
    /// `None` for this machine.
    host: Option<String>,
    /// `None` for a port that follows from the port base.
    unusual_port: Option<u16>,
    path: String,
}

impl Site {
    /// Those of the valid URLs in a list.
    fn all(urls: &str, endpoint: Endpoint, base: PortBase) -> Vec<Self> {
        let is_usual = |number| endpoint.ports().iter().any(|port| port.number(base.port_base) == number);
        let site = |url: &str| {
            let url = Url::parse(server_url(url.trim())).ok()?;
            let (host, port) = (url.host_str()?, url.port_or_known_default()?);
            // Each further address of 127.0.0.0/8 can have its own installation.
            let is_local = leads_here(host.as_bytes()) && (host == "127.0.0.1" || !host.starts_with("127."));
            Some(Self {
                host: (!is_local).then(|| host.to_owned()),
                unusual_port: (!is_usual(port)).then_some(port),
                path: url.path().trim_end_matches('/').trim_end_matches(API_V1).to_owned(),
            })
        };
        urls.split(',').filter_map(site).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The URL, and the settings that are warned of.
    fn chosen(lookup: &Lookup, flag: Option<&str>, environment: &str) -> (String, String) {
        let value_of = |name: &str| {
            let mut pairs = environment.split(' ').filter_map(|pair| pair.split_once('='));
            pairs.find(|pair| pair.0 == name).map(|pair| pair.1.to_owned())
        };
        let port_base = value_of("PORT_BASE").map_or(8_000, |base| base.parse().unwrap());
        let target = Target::in_environment(lookup, flag, PortBase { port_base }, value_of).unwrap();
        let warned: Vec<_> = target.warnings.iter().filter_map(|it| it.split(' ').nth(1)).collect();
        (target.url, warned.join(" "))
    }

    #[test]
    fn each_command_keeps_its_target() {
        for (lookup, environment, url, warned) in [
            (Lookup::KV, "KV_URL=http://a", "http://127.0.0.1:9000", "KV_URL"),
            (Lookup::KV, "KV_URL=http://a KVFRONT_URL=http://b", "http://b", "KV_URL"),
            (Lookup::WHOLE_BACKUP, "KVFRONT_URL=http://b", "http://127.0.0.1:9000", "KVFRONT_URL"),
            (Lookup::PREFIX_BACKUP, "KVFRONT_URL=http://b", "http://b", ""),
            (Lookup::PREFIX_BACKUP, "KV_URL=http://a KVFRONT_URL=http://b", "http://a", "KVFRONT_URL"),
            (Lookup::LB, "LB_URL=http://a/deliveries", "http://a", ""),
            (Lookup::KV, "KVFRONT_URL=http://a/kv/zones_config,http://b", "http://a,http://b", ""),
            (Lookup::WORKFLOW, "LB_URL=http://a", "http://127.0.0.1:8080", "LB_URL"),
            (Lookup::LB, "LB_URL_FILE=http://a", "http://127.0.0.1:8080", "LB_URL_FILE"),
            (Lookup::LB_OR_FILE, "LB_URL_FILE=http://a", "http://a", ""),
        ] {
            assert_eq!(chosen(&lookup, None, environment), (url.into(), warned.into()));
            let flag = "http://flag";
            assert_eq!(chosen(&lookup, Some(flag), environment), (flag.into(), String::new()));
        }
    }

    #[test]
    fn only_another_installation_is_warned_of() {
        for (environment, warned) in [
            ("KV_URL=http://localhost:9000/", ""),
            ("KV_URL=http://127.0.0.2:9000", "KV_URL"),
            ("KV_URL=a:9000", "KV_URL"),
            ("KV_URL=http://a:1,http://B:80 KVFRONT_URL=http://b", ""),
            ("KV_URL=http://a/test KVFRONT_URL=http://a/live", "KV_URL"),
            ("LB_URL=https://me:key@[::1]:8080/api/v1", ""),
            ("LB_URL=http://a:8080", "LB_URL"),
            ("LB_URL=http://127.0.0.1:7080", "LB_URL"),
            ("LB_URL=http://127.0.0.1:7080 PORT_BASE=7000", ""),
            ("LB_URL=http://a KVFRONT_URL=http://b", ""),
            ("KVFRONT_URL=http://a:9000 PORT_BASE=7000", "PORT_BASE"),
            ("KVFRONT_URL=http://a:8000 PORT_BASE=7000", ""),
            ("KVFRONT_URL=http://a:9000 PORT_BASE=0", ""),
        ] {
            assert_eq!(chosen(&Lookup::KV, None, environment).1, warned, "{environment}");
        }
    }
}
