//! Mailbox rights, sharing notices and URLAUTH.

use bytes::Bytes;
use proto_convert::{decode, encode, messages, oneofs, scalars};

use super::{Required, Wire, proto};
use crate::error::DecodeError;
use crate::rights::{AccountAccess, Grant, GrantChange, Grantee, MailboxAccess, Rights, SharingNotice};
use crate::urlauth::{AccessKeyChange, UrlAuth, UrlAuthAudience, UrlAuthMessage};

messages! {
    SharingNotice => SharingNotice { account => from, number, shares, member_of };
    AccountAccess => Access { owner, mailboxes };
    MailboxAccess => MailboxAccess { mailbox as Required, rights, grants };
    UrlAuth => Link { mailbox, uid_validity, uid, expires, audience, text };
    UrlAuthMessage => LinkedMessage { mailbox, message as Required };
}

scalars! {
    Rights => u32, |rights| rights.0.into(), |wire| {
        u16::try_from(wire).ok().map(Self).filter(|rights| Self::ALL.contains(*rights)).ok_or(DecodeError::Unknown("right"))
    };
}

oneofs! {
    UrlAuthAudience => link::Audience, "audience" {
        AnyAuthenticated => Everybody,
        User(account) => User(account),
        Submission => Submission,
    };
    AccessKeyChange => access_key_change::Kind in AccessKeyChange.kind, "access key change" {
        Ensure => Provide(NewAccessKey { key, mailbox }),
        Replace => Replace(NewAccessKey { key, mailbox }),
        RemoveAll => RemoveAll,
    };
}

impl Wire<proto::Grant> for Grant {
    fn to_wire(&self) -> proto::Grant {
        let (account, address) = encode_grantee(&self.to);
        proto::Grant { account, address, rights: self.rights.to_wire(), denied: self.denied.to_wire() }
    }

    fn from_wire(wire: proto::Grant) -> Result<Self, DecodeError> {
        decode!(wire => Grant { account, address, rights, denied });
        Ok(Self { to: decode_grantee(account, address)?, rights, denied })
    }
}

impl Wire<proto::GrantChange> for GrantChange {
    fn to_wire(&self) -> proto::GrantChange {
        let Self { mailbox, to, denied, removed, added } = self;
        let (account, address) = &encode_grantee(to);
        encode!(GrantChange { mailbox, account, address, denied, removed, added })
    }

    fn from_wire(wire: proto::GrantChange) -> Result<Self, DecodeError> {
        decode!(wire => GrantChange { mailbox, account, address, denied, removed, added });
        Ok(Self { mailbox, to: decode_grantee(account, address)?, denied, removed, added })
    }
}

/// Stands in for the account of a domain grantee. Earlier versions reject it, whereas they would read an empty one as `anyone`.
const DOMAIN: &[u8] = b"*";

/// Returns the grantee's account and address, both empty for `anyone`.
fn encode_grantee(to: &Grantee) -> (Bytes, String) {
    match to {
        Grantee::Anyone => Default::default(),
        Grantee::Domain(domain) => (Bytes::from_static(DOMAIN), domain.to_wire()),
        Grantee::Account { account, address } => (account.to_wire(), address.to_wire()),
    }
}

fn decode_grantee(account: Bytes, address: String) -> Result<Grantee, DecodeError> {
    Ok(match &account[..] {
        [] => Grantee::Anyone,
        DOMAIN => Grantee::Domain(Wire::from_wire(address)?),
        _ => Grantee::Account { account: Wire::from_wire(account)?, address: Wire::from_wire(address)? },
    })
}
