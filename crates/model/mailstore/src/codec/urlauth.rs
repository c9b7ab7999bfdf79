//! URLAUTH URLs and access key changes.

use super::field::{account_id, bytes_of, fixed, name, uid, uid_validity};
use super::proto;
use super::table::messages;
use crate::error::DecodeError;
use crate::name::MailboxName;
use crate::time::Timestamp;
use crate::urlauth::{AccessKey, AccessKeyChange, UrlAuth, UrlAuthAudience, UrlAuthMessage};

impl From<&AccessKeyChange> for proto::AccessKeyChange {
    fn from(change: &AccessKeyChange) -> Self {
        use proto::access_key_change::Kind;
        Self {
            kind: Some(match change {
                AccessKeyChange::Ensure { mailbox, key } => Kind::Provide(new_key(mailbox, key)),
                AccessKeyChange::Replace { mailbox, key } => Kind::Replace(new_key(mailbox, key)),
                AccessKeyChange::RemoveAll => Kind::RemoveAll(proto::Unit {}),
            }),
        }
    }
}

fn new_key(mailbox: &MailboxName, key: &AccessKey) -> proto::NewAccessKey {
    proto::NewAccessKey { mailbox: mailbox.as_str().to_owned(), key: bytes_of(&key.0) }
}

impl TryFrom<proto::AccessKeyChange> for AccessKeyChange {
    type Error = DecodeError;

    fn try_from(change: proto::AccessKeyChange) -> Result<Self, DecodeError> {
        use proto::access_key_change::Kind;
        let parts = |new: &proto::NewAccessKey| {
            let key = fixed(&new.key, "access key").map(AccessKey)?;
            Ok::<_, DecodeError>((name(&new.mailbox)?, key))
        };
        Ok(match change.kind.ok_or(DecodeError::Unknown("access key change"))? {
            Kind::Provide(new) => {
                let (mailbox, key) = parts(&new)?;
                Self::Ensure { mailbox, key }
            }
            Kind::Replace(new) => {
                let (mailbox, key) = parts(&new)?;
                Self::Replace { mailbox, key }
            }
            Kind::RemoveAll(_) => Self::RemoveAll,
        })
    }
}

impl From<&UrlAuth> for proto::Link {
    fn from(url: &UrlAuth) -> Self {
        use proto::link::Audience;
        Self {
            text: url.text.clone(),
            mailbox: url.mailbox.as_str().to_owned(),
            uid_validity: url.uid_validity.map(|validity| validity.get()),
            uid: url.uid.get(),
            expires: url.expires.map(|time| time.0),
            audience: Some(match url.audience {
                UrlAuthAudience::AnyAuthenticated => Audience::Everybody(proto::Unit {}),
                UrlAuthAudience::User(account) => Audience::User(bytes_of(&account.0)),
                UrlAuthAudience::Submission => Audience::Submission(proto::Unit {}),
            }),
        }
    }
}

impl TryFrom<proto::Link> for UrlAuth {
    type Error = DecodeError;

    fn try_from(url: proto::Link) -> Result<Self, DecodeError> {
        use proto::link::Audience;
        Ok(Self {
            mailbox: name(&url.mailbox)?,
            uid_validity: url.uid_validity.map(uid_validity).transpose()?,
            uid: uid(url.uid)?,
            expires: url.expires.map(Timestamp),
            audience: match url.audience.ok_or(DecodeError::Unknown("audience"))? {
                Audience::Everybody(_) => UrlAuthAudience::AnyAuthenticated,
                Audience::User(account) => UrlAuthAudience::User(account_id(&account)?),
                Audience::Submission(_) => UrlAuthAudience::Submission,
            },
            text: url.text,
        })
    }
}

messages! {
    UrlAuthMessage => LinkedMessage { mailbox, message as Required };
}
