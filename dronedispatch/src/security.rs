//! What `--secure` adds to the one process: a secret in its data folder, and a link that logs in.

use access::{Access, KeySource};
use anyhow::{Context as _, anyhow, ensure};
use operator_tools::keys::SECRET_FILE_NAME;
use service::auth::closed_marker_in;
use service::files::write_private;
use service::secrets::secret_in;
use service::settings::is_set;

use crate::cli::up::UpArgs;
use crate::status;

/// The settings, with the data folder's secret added if one is needed and none is given. The first start creates that
/// secret. A folder that was closed stays so, unless `SECURE=0` is given.
pub(crate) fn with_secret(args: &UpArgs) -> anyhow::Result<UpArgs> {
    let mut args = args.clone();
    let security = &mut args.door.security;
    let (folder, path) = (&args.data_dir, args.data_dir.join(SECRET_FILE_NAME));
    let was_closed = path.exists() || closed_marker_in(folder).is_some();
    match security.secure {
        None if was_closed => {
            status::say(&format!(
                "The data folder {folder:?} is closed, so every request needs a key. SECURE=0 opens it."
            ));
            security.secure = Some(true);
        }
        Some(false) if was_closed => status::say_error(&format!(
            "SECURE=0 opens the closed data folder {folder:?}: no request needs a key until the next start"
        )),
        _ => {}
    }
    if security.is_on() && security.secret.secret.is_none() {
        if !path.exists() {
            // A new secret would make every stored key invalid.
            ensure!(
                !was_closed,
                "the data folder {folder:?} is closed, but its secret is missing; expected SECRET, SECRET_FILE or the file \
                 {path:?}. If it is lost, write a new one there with `dronedispatch key secret` and recreate all keys"
            );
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
    let page = if is_local { lb_url.to_owned() } else { lb_url.replace("http:", "https:") };
    match access.login_token().await {
        Ok(None) => return,
        // Browsers do not send what follows `#`, so no proxy logs it.
        Ok(Some(token)) => {
            status::say(&format!("  log in     {page}/dashboard#login={token}   (once, within 10 minutes)"))
        }
        Err(error) => status::say_error(&format!("cannot create a login link: {}", error.detail)),
    }
    if !is_local && !is_set("LB_CERT") && !access.tls().is_mutual() {
        status::say("             this needs HTTPS: set LB_CERT and LB_KEY, or put a proxy in front");
    }
    let file = args.data_dir.join(SECRET_FILE_NAME);
    let secret =
        if is_set("SECRET") || is_set("SECRET_FILE") { String::new() } else { format!("SECRET_FILE={file:?} ") };
    status::say(&format!(
        "  keys       {secret}dronedispatch key create NAME --role customer --tenant NAME --url {lb_url}"
    ));
}
