//! Checks one JWT against an issuer's public keys (RFC 7515, 7517, 7519, 8725). No I/O.
//!
//! The type of the issuer's key decides the algorithm, and the token's header only has to agree. So `none` and HS256 can never pass.

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use ring::signature::{
    ECDSA_P256_SHA256_FIXED, ED25519, RSA_PKCS1_2048_8192_SHA256, RsaPublicKeyComponents, UnparsedPublicKey,
};
use serde_json::Value;
use service::auth::{Identity, Principal, check_tenant};

use super::ClaimNames;

/// Longest token, in bytes.
const TOKEN_MAX_BYTES: usize = 16 * 1024;
/// Longest `sub`, in bytes, as in OpenID Connect.
const SUBJECT_MAX_BYTES: usize = 255;
/// How far the issuer's clock may be ahead of ours, in seconds.
const CLOCK_SKEW_SEC: u64 = 60;

/// One of the issuer's keys.
#[derive(Debug)]
pub(super) struct PublicKey {
    id: Option<String>,
    material: Material,
}

#[derive(Debug)]
enum Material {
    Rsa(RsaPublicKeyComponents<Vec<u8>>),
    P256(Vec<u8>),
    Ed25519(Vec<u8>),
}

impl PublicKey {
    /// Reads a JWK; `None` for keys of other types or for other uses.
    pub(super) fn read(jwk: &Value) -> Option<Self> {
        let bytes = |name: &str| decode(jwk[name].as_str()?.trim_end_matches('='));
        // Some issuers write a zero first, which ring refuses.
        let number = |name| Some(bytes(name)?.into_iter().skip_while(|byte| *byte == 0).collect());
        let material = match (jwk["kty"].as_str()?, jwk["crv"].as_str()) {
            ("RSA", _) => Material::Rsa(RsaPublicKeyComponents { n: number("n")?, e: number("e")? }),
            // 4 marks an uncompressed point.
            ("EC", Some("P-256")) => Material::P256([vec![4], bytes("x")?, bytes("y")?].concat()),
            ("OKP", Some("Ed25519")) => Material::Ed25519(bytes("x")?),
            _ => return None,
        };
        let key = Self { id: jwk["kid"].as_str().map(str::to_owned), material };
        let allows = |name: &str, value: &str| jwk[name].is_null() || jwk[name] == value;
        (allows("use", "sig") && allows("alg", key.algorithm())).then_some(key)
    }

    fn algorithm(&self) -> &'static str {
        match self.material {
            Material::Rsa(_) => "RS256",
            Material::P256(_) => "ES256",
            Material::Ed25519(_) => "EdDSA",
        }
    }

    fn has_signed(&self, token: &Jwt<'_>) -> bool {
        let (message, signature) = (token.signed.as_bytes(), &token.signature);
        let verify = || match &self.material {
            Material::Rsa(key) => key.verify(&RSA_PKCS1_2048_8192_SHA256, message, signature),
            Material::P256(key) => UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, key).verify(message, signature),
            Material::Ed25519(key) => UnparsedPublicKey::new(&ED25519, key).verify(message, signature),
        };
        token.header["alg"] == self.algorithm() && verify().is_ok()
    }
}

/// The identity and expiry from a valid token.
#[derive(Debug, Clone)]
pub(crate) struct Claims {
    pub(crate) principal: Principal,
    /// Unix seconds.
    pub(crate) expires_at: u64,
}

/// A token that is not verified yet.
pub(super) struct Jwt<'a> {
    signed: &'a str,
    header: Value,
    payload: Value,
    signature: Vec<u8>,
}

impl<'a> Jwt<'a> {
    pub(super) fn parse(text: &'a str) -> Option<Self> {
        let (signed, signature) = text.rsplit_once('.').filter(|_| text.len() <= TOKEN_MAX_BYTES)?;
        let (header, payload) = signed.split_once('.')?;
        let json = |part| serde_json::from_slice(&decode(part)?).ok();
        Some(Self { signed, header: json(header)?, payload: json(payload)?, signature: decode(signature)? })
    }

    /// Whether the token names this key, or none.
    pub(super) fn names(&self, key: &PublicKey) -> bool {
        self.header["kid"].as_str().is_none_or(|id| key.id.as_deref() == Some(id))
    }

    /// Checks the signature and the claims at `now`, in Unix seconds. The error says what is wrong.
    pub(super) fn verify(
        &self,
        keys: &[PublicKey],
        issuer: &str,
        audience: &str,
        names: &ClaimNames,
        now: u64,
    ) -> Result<Claims, String> {
        let need = |holds: bool, otherwise: &str| holds.then_some(()).ok_or_else(|| otherwise.to_owned());
        let is_signed = keys.iter().any(|key| self.names(key) && key.has_signed(self));
        need(is_signed, "no key of JWT_ISSUER has signed it with RS256, ES256 or EdDSA")?;
        need(self.header["crit"].is_null(), "it needs extensions (`crit`)")?;
        let claims = &self.payload;
        need(claims["iss"] == issuer, "`iss` is not JWT_ISSUER")?;
        need(texts(&claims["aud"]).any(|one| one == audience), "`aud` lacks JWT_AUDIENCE")?;
        let expires_at = seconds(&claims["exp"]).ok_or("`exp` is missing or not a number")?;
        need(now < expires_at, "it has expired")?;
        let has_begun = claims["nbf"].is_null() || seconds(&claims["nbf"]).is_some_and(|at| at <= now + CLOCK_SKEW_SEC);
        need(has_begun, "`nbf` is in the future")?;
        let subject = claims["sub"].as_str().unwrap_or_default();
        need((1..=SUBJECT_MAX_BYTES).contains(&subject.len()), "`sub` is missing or too long")?;
        let roles = names.roles(claims);
        let tenant = names.tenant(claims, &roles).map_err(|error| error.to_string())?;
        check_tenant(&tenant)?;
        let identity = Identity { id: format!("jwt:{subject}"), name: subject.to_owned(), tenant, roles };
        Ok(Claims { principal: identity.into(), expires_at })
    }
}

fn decode(text: &str) -> Option<Vec<u8>> {
    BASE64_URL_SAFE_NO_PAD.decode(text).ok()
}

/// The values of a claim that is a string or a list of strings.
fn texts(claim: &Value) -> impl Iterator<Item = &str> {
    claim.as_array().map_or(std::slice::from_ref(claim), Vec::as_slice).iter().filter_map(Value::as_str)
}

fn seconds(claim: &Value) -> Option<u64> {
    Some(std::time::Duration::try_from_secs_f64(claim.as_f64()?).ok()?.as_secs())
}
