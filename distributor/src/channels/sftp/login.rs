//! The user's login: by key, by password, or with the password at a prompt.

use std::sync::Arc;

use russh::MethodKind;
use russh::client::{AuthResult, Handle, KeyboardInteractiveAuthResponse};
use russh::keys::{HashAlg, PrivateKey, PrivateKeyWithHashAlg};

use super::keys::HostKeys;

/// Most rounds of a keyboard-interactive login. Those without a prompt carry only notices.
const ROUNDS_MAX: usize = 8;

pub(super) enum Login {
    Password(String),
    Key(Arc<PrivateKey>),
}

pub(super) enum Verdict {
    Accepted,
    Refused,
    /// For example a one-time code, or a new password.
    NeedsMore,
}

impl Login {
    pub(super) async fn attempt(&self, session: &mut Handle<HostKeys>, user: &str) -> Result<Verdict, russh::Error> {
        let result = match self {
            Self::Key(key) => {
                let mut hash = None;
                if key.algorithm().is_rsa() {
                    // Without a hash, RSA would sign with SHA-1, which servers reject.
                    let offered = session.best_supported_rsa_hash().await?;
                    hash = offered.flatten().or(Some(HashAlg::Sha256));
                }
                let key = PrivateKeyWithHashAlg::new(Arc::clone(key), hash);
                session.authenticate_publickey(user, key).await?
            }
            Self::Password(password) => session.authenticate_password(user, password).await?,
        };
        let AuthResult::Failure { remaining_methods, partial_success } = result else {
            return Ok(Verdict::Accepted);
        };
        match self {
            _ if partial_success => Ok(Verdict::NeedsMore),
            Self::Password(password) if remaining_methods.contains(&MethodKind::KeyboardInteractive) => {
                at_prompt(session, user, password).await
            }
            _ => Ok(Verdict::Refused),
        }
    }
}

/// Keyboard-interactive (RFC 4256). The password is given once, and only to a hidden prompt: servers may log other answers.
async fn at_prompt(session: &mut Handle<HostKeys>, user: &str, password: &str) -> Result<Verdict, russh::Error> {
    let mut answered = None;
    let mut response = session.authenticate_keyboard_interactive_start(user, None).await?;
    for _ in 0..ROUNDS_MAX {
        let prompts = match response {
            KeyboardInteractiveAuthResponse::Success => return Ok(Verdict::Accepted),
            KeyboardInteractiveAuthResponse::Failure { partial_success, .. } if partial_success => break,
            KeyboardInteractiveAuthResponse::Failure { .. } => return Ok(Verdict::Refused),
            KeyboardInteractiveAuthResponse::InfoRequest { prompts, .. } => prompts,
        };
        let answers = match (prompts.as_slice(), &answered) {
            ([], _) => Vec::new(),
            ([asked], None) if !asked.echo => {
                answered = Some(asked.prompt.clone());
                vec![password.to_owned()]
            }
            ([asked], Some(earlier)) if asked.prompt == *earlier => return Ok(Verdict::Refused),
            _ => break,
        };
        response = session.authenticate_keyboard_interactive_respond(answers).await?;
    }
    Ok(Verdict::NeedsMore)
}
