//! What `--secure` adds to the one process: a secret in its data folder, and a link that logs in.

use access::{Access, KeySource};
use anyhow::{Context as _, anyhow};
use operator_tools::keys::SECRET_FILE_NAME;
use service::files::write_private;
use service::secrets::secret_in;
use service::settings::is_set;

use crate::cli::UpArgs;
use crate::status;

/// The settings, with the data folder's secret added if one is needed and none is given. The first start creates that
/// secret.
pub(crate) fn with_secret(args: &UpArgs) -> anyhow::Result<UpArgs> {
    let mut args = args.clone();
    let security = &mut args.door.security;
    if security.is_on() && security.secret.secret.is_none() {
        let path = args.data_dir.join(SECRET_FILE_NAME);
        if !path.exists() {
            write_private(&path, &(access::new_secret() + "\n")).with_context(|| format!("cannot write {path:?}"))?;
        }
        security.secret.secret = Some(secret_in(&path, true).map_err(|why| anyhow!("{path:?}: {why}"))?.into());
    }
    Ok(args)
}

/// How the process itself calls its services.
pub(crate) fn access(args: &UpArgs, kv_url: &str) -> anyhow::Result<Access> {
    Ok(Access::new("dronedispatch", &args.door, KeySource::Required(kv_url))?)
}

/// Prints how to get in, if that needs a key.
pub(crate) async fn print_login(args: &UpArgs, access: &Access, lb_url: &str) {
    // Browsers keep the cookie only from their own machine, or over HTTPS.
    let is_local = args.bind.is_loopback() || args.bind.is_unspecified();
    let page = if is_local {
        lb_url.to_owned()
    } else {
        lb_url.replace("http:", "https:")
    };
    match access.login_token().await {
        Ok(None) => return,
        // Browsers do not send what follows `#`, so no proxy logs it.
        Ok(Some(token)) => status::say(&format!(
            "  log in     {page}/dashboard#login={token}   (once, within 10 minutes)"
        )),
        Err(error) => status::say_error(&format!("no link to log in: {}", error.detail)),
    }
    if !is_local && !is_set("LB_CERT") && !access.tls().is_mutual() {
        status::say("             this needs HTTPS: set LB_CERT and LB_KEY, or put a proxy in front");
    }
    let file = args.data_dir.join(SECRET_FILE_NAME);
    let secret = if is_set("SECRET") || is_set("SECRET_FILE") {
        String::new()
    } else {
        format!("SECRET_FILE={file:?} ")
    };
    status::say(&format!(
        "  keys       {secret}dronedispatch key create NAME --role customer --url {lb_url}"
    ));
}
