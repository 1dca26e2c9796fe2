//! Objects in a bucket of S3 or an S3-compatible store.

use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue, Method};
use md5::{Digest, Md5};
use outbound::{Outbound, Reply, Request, SHORT_REPLY_BYTES};
use percent_encoding::percent_decode_str;
use rusty_s3::actions::{PutObject, S3Action};
use rusty_s3::{Bucket, Credentials, UrlStyle};

use super::failure::{Failure, bad_endpoint};
use super::message::{ATTEMPT_TIMEOUT, Message};
use super::{report, rest};
use crate::model::destinations::configuration::Configuration;

/// How long a signature is valid.
const SIGNED_FOR: Duration = Duration::from_mins(5);
/// Longest session token. It becomes part of a URL.
const TOKEN_MAX_BYTES: usize = 8 * 1024;
/// Object Lock requires a checksum. Compatible stores know this one, but not all know `x-amz-checksum-*`.
const CONTENT_MD5: &str = "content-md5";

/// Puts a message into the bucket. Repetitions write the same object.
pub(super) async fn send(http: &Outbound, message: &Message) -> Result<Reply, Failure> {
    let (bucket, folder) = bucket(&message.configuration)?;
    let configuration = &message.configuration;
    let of = |text: &Option<String>| text.clone().unwrap_or_default();
    let (key, secret) = (of(&configuration.access_key), of(&configuration.secret_key));
    let credentials = match &configuration.session_token {
        Some(token) => Credentials::new_with_token(key, secret, token),
        None => Credentials::new(key, secret),
    };
    let file = report::upload(message);
    let name = format!("{folder}{}", file.name);
    let checksum = BASE64_STANDARD.encode(Md5::digest(&file.bytes));
    let mut put = PutObject::new(&bucket, Some(&credentials), &name);
    put.headers_mut().insert(CONTENT_MD5, checksum.as_str());
    let url = put.sign(SIGNED_FOR);
    let value =
        |text: &str| HeaderValue::from_bytes(text.as_bytes()).map_err(|error| Failure::Permanent(error.to_string()));
    let request = Request {
        method: Method::PUT,
        url: url.as_str(),
        headers: HeaderMap::from_iter([
            (CONTENT_TYPE, value(&file.content_type)?),
            (HeaderName::from_static(CONTENT_MD5), value(&checksum)?),
        ]),
        body: Bytes::from(file.bytes),
        timeout: ATTEMPT_TIMEOUT,
        reply_max_bytes: SHORT_REPLY_BYTES,
    };
    let mut reply = rest::exchange(http, request).await?;
    if let Some(token) = &configuration.session_token {
        reply.body = reason(&String::from_utf8_lossy(&reply.body), token).into();
    }
    Ok(reply)
}

/// The code and message of an error. The rest of it may quote the signed request with its token, and responses are stored.
fn reason(xml: &str, token: &str) -> String {
    let element = |name: &str| Some(xml.split_once(&format!("<{name}>"))?.1.split_once('<')?.0);
    let parts: Vec<&str> = ["Code", "Message"].into_iter().filter_map(element).collect();
    parts.join(": ").replace(token, "********")
}

/// Parses the bucket and the folder from `https://SERVER/BUCKET/FOLDER`.
pub(super) fn bucket(configuration: &Configuration) -> error::Result<(Bucket, String)> {
    // The error omits the endpoint, which may contain a password.
    let expected = || bad_endpoint("expected https://SERVER/BUCKET/FOLDER");
    if configuration.access_key.is_none() || configuration.secret_key.is_none() {
        return Err(bad_endpoint("access_key and secret_key are needed too"));
    }
    let is_token = |token: &String| token.len() <= TOKEN_MAX_BYTES && token.bytes().all(|byte| byte.is_ascii_graphic());
    if !configuration.session_token.as_ref().is_none_or(is_token) {
        return Err(bad_endpoint(format!(
            "session_token: expected at most {TOKEN_MAX_BYTES} ASCII characters without spaces"
        )));
    }
    let mut url = url::Url::parse(&configuration.endpoint).map_err(|_| expected())?;
    let path = percent_decode_str(url.path()).decode_utf8_lossy();
    let path = path.trim_start_matches('/').to_owned();
    let (name, folder) = path.split_once('/').unwrap_or((&path, ""));
    if name.is_empty() || url.query().is_some() {
        return Err(expected());
    }
    let folder = folder.trim_end_matches('/');
    let folder = if folder.is_empty() { String::new() } else { format!("{folder}/") };
    url.set_path("");
    let region = configuration.region.clone().unwrap_or_else(|| "us-east-1".to_owned());
    let bucket = Bucket::new(url, UrlStyle::Path, name.to_owned(), region).map_err(|_| expected())?;
    Ok((bucket, folder))
}
