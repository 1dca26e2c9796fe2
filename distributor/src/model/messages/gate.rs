//! Decides whether a message may leave now, and in which form.
//!
//! Attempts, resends, replays, streams (also over gRPC) and downloads all ask [`Candidate::admit`]. Which subscriptions a message has
//! is decided once, when it is routed: see [`Terms::admits`].

use clock::Timestamp;
use distributor_api::Creator;
use distributor_api::destination::Protocol;

use super::presentation::{Presentation, Source};
use super::terms::Terms;
use crate::model::destinations::configuration::{Configuration, EndpointCheck};
use crate::model::destinations::masked_fields;

/// What the gate has to know of a message.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Candidate<'a> {
    pub(crate) kind: &'a str,
    pub(crate) expires_at: Option<Timestamp>,
    pub(crate) requires_encryption: bool,
    pub(crate) is_only_for_subscriptions: bool,
    pub(crate) presentation: Option<&'a Presentation>,
    /// A submitted file, or the orders of a report as CSV.
    pub(crate) has_file: bool,
}

/// The way by which a message would leave.
#[derive(Clone, Copy)]
pub(crate) enum Exit<'a> {
    /// An address as it is configured now. It may have changed, also hands, since the message was stored.
    Address {
        configuration: &'a Configuration,
        creator: Creator,
        masked_fields: &'a [String],
        channels: &'a dyn EndpointCheck,
    },
    SubscriptionStream,
    /// The stream of all events.
    GeneralStream,
    Download,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Form {
    Whole,
    /// Without the values at these paths.
    Masked(Vec<String>),
    /// Only where to download it.
    Notice,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Rejection {
    #[error("its expires_at has passed")]
    Expired(Timestamp),
    #[error("it is only for subscriptions")]
    OnlyForSubscriptions,
    #[error("encryption_required: it was not sent, because that needs {0}")]
    Unencrypted(&'static str),
    #[error(
        "the destination has masked_fields, which cannot be applied to a submitted file or a report's CSV of orders"
    )]
    Unmaskable,
    #[error("the report covers all tenants, and the destination is open to customers")]
    OnlyForStaff,
}

impl Rejection {
    /// The text for a request to have the message `done`, such as "sent again".
    pub(crate) fn explain(self, done: &str) -> String {
        match self {
            Self::Expired(at) => format!("its expires_at was {at}, so it cannot be {done}"),
            Self::Unencrypted(lack) => format!("it has encryption_required, so it cannot be {done} without {lack}"),
            _ => format!("{self}, so it cannot be {done}"),
        }
    }
}

impl<'a> Candidate<'a> {
    pub(crate) fn new(kind: &'a str, terms: &Terms) -> Self {
        Self {
            kind,
            expires_at: terms.expiry(),
            requires_encryption: terms.requires_encryption(),
            is_only_for_subscriptions: terms.is_only_for_subscriptions(),
            ..Self::default()
        }
    }

    pub(crate) fn admit(self, exit: Exit<'_>, now: Timestamp) -> Result<Form, Rejection> {
        if let Some(at) = self.expires_at.filter(|at| *at <= now) {
            return Err(Rejection::Expired(at));
        }
        match exit {
            Exit::GeneralStream if self.is_only_for_subscriptions => Err(Rejection::OnlyForSubscriptions),
            // A proxy ends a reader's TLS, so we cannot tell whether it has any. For a download, its client chooses the scheme.
            Exit::GeneralStream | Exit::SubscriptionStream if self.requires_encryption => Ok(Form::Notice),
            Exit::GeneralStream | Exit::SubscriptionStream | Exit::Download => Ok(Form::Whole),
            Exit::Address { configuration, creator, masked_fields: masks, channels } => {
                if self.covers_all_tenants() && creator != Creator::Staff {
                    Err(Rejection::OnlyForStaff)
                } else if !masks.is_empty() && self.carries_file(configuration.protocol) {
                    Err(Rejection::Unmaskable)
                } else if self.requires_encryption
                    && let Some(lack) = channels.lack_of_encryption(configuration)
                {
                    Err(Rejection::Unencrypted(lack))
                } else if masks.is_empty() {
                    Ok(Form::Whole)
                } else {
                    Ok(Form::Masked(masked_fields::with_copies(masks, self.kind)))
                }
            }
        }
    }

    /// Whether it has a file, and this protocol sends that along.
    pub(crate) fn carries_file(self, protocol: Protocol) -> bool {
        use Protocol::{Email, Rest, S3, Sftp};
        self.has_file
            && self.presentation.is_some_and(|shown| match shown.source {
                Source::Event => false,
                Source::Report => shown.sends_order_table(protocol),
                Source::File => matches!(protocol, S3 | Sftp | Email | Rest),
            })
    }

    fn covers_all_tenants(self) -> bool {
        self.presentation.is_some_and(|shown| shown.source == Source::Report && shown.all_tenants)
    }
}
