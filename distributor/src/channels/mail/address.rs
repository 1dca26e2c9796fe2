//! Parses e-mail addresses. lettre allows only host names after the `@`, but local networks and containers have names such as `mail_relay`.

use lettre::Address;
use lettre::address::AddressError;
use lettre::message::Mailbox;

/// The characters that a domain may have beside those of a host name.
#[derive(Debug, Clone, Copy)]
pub(super) struct DomainSigns(&'static str);

impl DomainSigns {
    /// In settings and requests.
    pub(super) const NEW: Self = Self("_");
    /// In stored lists. The mail server rejects such a recipient, and the others get the mail.
    pub(super) const STORED: Self = Self("_!#$%&'*+/=?^`{|}~");

    /// The text with a letter in the place of each of them, so that lettre checks all the rest.
    fn as_letters(self, domain: &str) -> String {
        domain.replace(|sign| self.0.contains(sign), "x")
    }
}

pub(super) fn parse(text: &str, signs: DomainSigns) -> Result<Address, AddressError> {
    let (user, domain) = text.rsplit_once('@').ok_or(AddressError::MissingParts)?;
    Address::new(user, signs.as_letters(domain))?;
    Ok(Address::new_dangerous(user, domain))
}

/// Parses `NAME <USER@HOST>` or `USER@HOST`.
pub(super) fn parse_mailbox(text: &str) -> Result<Mailbox, AddressError> {
    let (before, after) = text.rsplit_once('@').ok_or(AddressError::MissingParts)?;
    let checked: Mailbox = format!("{before}@{}", DomainSigns::NEW.as_letters(after)).parse()?;
    let domain = after.trim().trim_suffix('>').trim();
    Ok(Mailbox::new(checked.name, parse(&format!("{}@{domain}", checked.email.user()), DomainSigns::NEW)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_domain_may_have_underscores() {
        for text in ["dd@mail_relay", "Fleet_1 <d_d@mail_relay.example>", "Fleet <dd@shop.example>"] {
            assert_eq!(parse_mailbox(&format!(" {text} ")).unwrap().to_string(), text);
        }
        for text in ["dd", "dd@", "dd@mail relay", "dd@a=b", "Fleet <dd@a_b"] {
            assert!(parse_mailbox(text).is_err(), "{text}");
        }
    }

    #[test]
    fn no_address_can_end_a_command_or_a_header() {
        assert!(parse("a@b=c", DomainSigns::NEW).is_err());
        assert_eq!(parse("a@b=c", DomainSigns::STORED).unwrap().domain(), "b=c");
        for text in ["a@b_c\r\nDATA", "a@b_c>", "a\n@b_c", "a@b_c d", "a@b_c,d"] {
            assert!(parse(text, DomainSigns::STORED).is_err(), "{text:?}");
        }
    }
}
