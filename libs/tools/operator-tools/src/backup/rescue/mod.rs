//! `backup --from-nodes`: saves what the surviving kvstores hold, without a quorum and without a kvfront.
//!
//! It only reads, so the nodes stay as they are and it can be repeated. `node` reads one kvstore, `survivors` checks that the nodes
//! belong together, and `merge` chooses among the copies of a key. Whatever cannot be read is listed, and the rest is saved.

mod merge;
mod node;
mod node_url;
mod survivors;

use anyhow::{Context as _, ensure};
use futures_util::future::join_all;
use http_client::{Client, Options};
use service::auth::COORDINATOR;
use snapshot::Service;

use self::merge::{Merged, Merger};
use self::node::{Node, Records};
pub(super) use self::node_url::NodeUrl;
use self::survivors::Survivor;
use super::city::CityKeys;
use super::file::Encoder;
use super::streams::Output;
use super::{Args, Progress, REQUEST_TIMEOUT};
use crate::screen;

/// What a file that was read without a quorum cannot promise.
pub(super) const RISKS: &str = "this backup was read from single nodes, without a quorum. Keys may be
  - missing, if only other nodes had them
  - stale, if these nodes missed their last write; counters and fences may have gone back
  - undeleted, if these nodes missed their delete; revoked API keys may work again
  - changed by a write that was never acknowledged";

pub(super) async fn run(args: &Args, urls: &[NodeUrl]) -> anyhow::Result<()> {
    ensure!(
        !Service::ALL.into_iter().any(|service| args.requires(service)),
        "--from-nodes saves only the KV; name no service in `--parts`, and give no service's URL"
    );
    let scope = args.scope().unwrap_or_default();
    let mut output = Output::open_new(&args.file, &scope).await?;
    let (nodes, survivors) = connect(args, urls).await.context("no backup was written")?;
    let sources = nodes.iter().zip(&survivors);
    let mut sources: Vec<_> =
        sources.map(|(node, survivor)| Records::new(node, &survivor.status, scope.prefix())).collect();

    let (mut encoder, mut progress) = (Encoder::of_rescue(), Progress::start());
    let (mut merger, mut city) = (Merger::new(&scope), CityKeys::default());
    output.write(&encoder.header(&scope, [].into())?).await?;
    loop {
        let mut pages = join_all(sources.iter_mut().map(Records::page)).await;
        let Some(Merged { items, damaged }) = merger.merge(&mut pages, service::clock::system_clock()()) else {
            break;
        };
        for (key, loss) in damaged {
            screen::complain(&format!("damaged: {}: {loss}", serde_json::json!(key.name())));
        }
        items.iter().for_each(|item| city.add(item));
        output.write(&encoder.keys(&items)?).await?;
        progress.add(items.len(), 0);
    }
    let unread: Vec<_> = sources.iter().filter_map(Records::unread).collect();
    for range in &unread {
        screen::complain(&format!("warning: {range}"));
    }
    ensure!(progress.keys > 0, "no backup was written: these nodes have no key of {scope} that can be read");

    let (trailer, contents) = encoder.finish()?;
    output.write(&trailer).await?;
    let is_stdout = output.is_stdout;
    output.finish(&contents).await?;
    let origin = match survivors::coverage(&survivors) {
        (read, _) if survivors.iter().all(|node| node.damage.salvaged) => format!("{read} nodes of an unknown ring"),
        (read, size) => format!("{read} of {size} nodes"),
    };
    let summary = format!("saved {progress} from {origin}{}{merger}", scope.suffix());
    super::save::summarize(&summary, is_stdout, &scope, &contents)?;
    for warning in survivors::warnings(&survivors) {
        screen::complain(&format!("warning: {warning}"));
    }
    if scope.is_whole() && city.incomplete().next().is_some() {
        screen::complain("warning: chunks of the city are missing; run `dronedispatch city set` after the restore");
    }
    screen::complain(&format!("warning: {RISKS}"));
    // Unlike damage, this may pass, so a script must not take the file for the best possible one.
    ensure!(
        unread.is_empty(),
        "the backup was written and can be restored, but {} node(s) failed while they were read. To save more, restart them \
         with this release's kvstore, and run the backup again with a new file",
        unread.len()
    );
    Ok(())
}

/// The nodes that have records, and what each says about itself.
async fn connect(args: &Args, urls: &[NodeUrl]) -> anyhow::Result<(Vec<Node>, Vec<Survivor>)> {
    let (mut nodes, mut survivors) = (Vec::new(), Vec::new());
    for url in urls {
        let mut credentials = args.client.credentials()?;
        // No API key has the right to read a node's records.
        credentials.authorization = None;
        let authorized = args.source.authorize_as(COORDINATOR, url.as_str(), &mut credentials);
        if args.source.is_given() {
            authorized?;
        }
        let client = Client::new(&credentials, Options::new(REQUEST_TIMEOUT, REQUEST_TIMEOUT));
        let node = Node::new(url.clone(), client);
        let survivor = node.describe().await?;
        for folder in &survivor.damage.kept_folders {
            screen::complain(&format!(
                "note: the kvstore at {url} keeps damaged files in {folder}; if keys are missing, also list a kvstore that runs on a copy of them"
            ));
        }
        if survivor.records == 0 && survivor.damage.keys == 0 {
            screen::complain(&format!("note: the kvstore at {url} is empty, and does not count"));
        } else {
            screen::complain(&format!("using the kvstore at {survivor}"));
            nodes.push(node);
            survivors.push(survivor);
        }
    }
    survivors::check(&survivors)?;
    Ok((nodes, survivors))
}
