//! Postfix's `XCLIENT` and `XFORWARD`, with which an MTA reports the origin of the mail that it relays.
//!
//! Clients send only the advertised attributes, and the server advertises only those that it uses.

use std::fmt;
use std::net::IpAddr;

use crate::error::CommandError;

/// The value of an attribute that the client does not know.
const UNKNOWN: &str = "[UNAVAILABLE]";
/// The prefix of an IPv6 address.
const IPV6: &str = "IPV6";
/// Maximum length of an attribute value.
const VALUE_BYTES_MAX: usize = 255;

/// An attribute of `XFORWARD`; `None` if the client does not know its value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Forwarded {
    /// `ADDR`: the address from which the client received the message.
    Address(Option<IpAddr>),
    /// `IDENT`: the client's queue id for the message.
    QueueId(Option<QueueId>),
}

/// The id of a message in an MTA's queue and log: printable ASCII without spaces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QueueId(Box<str>);

impl QueueId {
    /// Returns the id as given.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// `xclient-command = XCLIENT 1*( SP attribute-name"="attribute-value )`, with only `ADDR`.
pub(crate) fn xclient(arguments: &str) -> Result<Option<IpAddr>, CommandError> {
    match forwarded(arguments)? {
        Forwarded::Address(address) => Ok(address),
        Forwarded::QueueId(_) => Err(CommandError::Syntax),
    }
}

/// `xforward-command = XFORWARD 1*( SP attribute-name"="attribute-value )`
pub(crate) fn xforward(arguments: &str) -> Result<Vec<Forwarded>, CommandError> {
    let attributes = arguments.split_ascii_whitespace().map(forwarded);
    let attributes: Vec<Forwarded> = attributes.collect::<Result<_, _>>()?;
    if attributes.is_empty() { Err(CommandError::Syntax) } else { Ok(attributes) }
}

fn forwarded(attribute: &str) -> Result<Forwarded, CommandError> {
    let (name, value) = attribute.split_once('=').ok_or(CommandError::Syntax)?;
    let value = (!value.eq_ignore_ascii_case(UNKNOWN)).then_some(value);
    match name.to_ascii_uppercase().as_str() {
        "ADDR" => Ok(Forwarded::Address(value.map(address).transpose()?)),
        "IDENT" => Ok(Forwarded::QueueId(value.map(queue_id).transpose()?)),
        _ => Err(CommandError::Syntax),
    }
}

fn address(value: &str) -> Result<IpAddr, CommandError> {
    let address = match value.split_once(':') {
        Some((tag, address)) if tag.eq_ignore_ascii_case(IPV6) => address,
        _ => value,
    };
    address.parse().map_err(|_| CommandError::Syntax)
}

/// Accepts only values that need no `xtext` encoding (RFC 3461 §4), which holds for the ids that MTAs generate.
fn queue_id(value: &str) -> Result<QueueId, CommandError> {
    let is_plain = |byte: u8| byte.is_ascii_graphic() && byte != b'+' && byte != b'=';
    if (1..=VALUE_BYTES_MAX).contains(&value.len()) && value.bytes().all(is_plain) {
        Ok(QueueId(value.into()))
    } else {
        Err(CommandError::Syntax)
    }
}

impl fmt::Display for Forwarded {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Address(Some(address @ IpAddr::V6(_))) => write!(f, "ADDR={IPV6}:{address}"),
            Self::Address(Some(address @ IpAddr::V4(_))) => write!(f, "ADDR={address}"),
            Self::Address(None) => write!(f, "ADDR={UNKNOWN}"),
            Self::QueueId(Some(id)) => write!(f, "IDENT={}", id.as_str()),
            Self::QueueId(None) => write!(f, "IDENT={UNKNOWN}"),
        }
    }
}
