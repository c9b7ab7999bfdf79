//! The capabilities advertised to a connection, which also determine the commands it may use.

use imap_wire::types::{Capability, SaslMechanism};
use logins::Mechanisms;

use crate::convert;
use crate::options::CommandLimits;

/// The inputs that determine a connection's capabilities.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Offer {
    pub(crate) logged_in: bool,
    /// The client may start TLS.
    pub(crate) starttls: bool,
    /// The available login mechanisms.
    pub(crate) logins: Mechanisms,
    /// The connection may be compressed.
    pub(crate) compress: bool,
    /// Compression is already active.
    pub(crate) compressed: bool,
    /// The client may log out and log in again.
    pub(crate) unauthenticate: bool,
    pub(crate) append_bytes_max: u32,
    /// URL of the ManageSieve server.
    pub(crate) sieve_server: Option<&'static str>,
}

/// Usable, and therefore advertised, in every state.
const ALWAYS: &[Capability] = &[
    // RFC 9051 §6.1.1: IMAP4rev1 stays for clients that know nothing newer.
    Capability::Imap4Rev1,
    Capability::Imap4Rev2,
    Capability::SaslIr,
    Capability::LiteralPlus,
    Capability::Enable,
    Capability::Id,
    Capability::Language,
];

/// Usable and advertised only after login (docs/internals/client-expectations.md, 11).
const AFTER_LOGIN: &[Capability] = &[
    Capability::Idle,
    Capability::UidOnly,
    Capability::UidBatches,
    Capability::Namespace,
    Capability::Unselect,
    Capability::UidPlus,
    Capability::MultiAppend,
    Capability::Binary,
    Capability::SaveDate,
    Capability::Preview,
    Capability::Catenate,
    Capability::UrlPartial,
    Capability::InProgress,
    Capability::I18NLevel1,
    Capability::Move,
    Capability::Children,
    Capability::ListExtended,
    Capability::ListStatus,
    Capability::SpecialUse,
    Capability::CreateSpecialUse,
    Capability::XList,
    Capability::ESearch,
    Capability::MultiSearch,
    Capability::SearchRes,
    Capability::Within,
    Capability::Partial,
    Capability::ContextSearch,
    Capability::StatusSize,
    Capability::CondStore,
    Capability::QResync,
    Capability::Quota,
    Capability::QuotaResStorage,
    Capability::QuotaResMessage,
    Capability::Utf8Accept,
    Capability::ObjectId,
    // RFC 5255 §4.4. A superset of I18NLEVEL=1, which is still advertised for clients that check for it.
    Capability::I18NLevel2,
    Capability::Notify,
    Capability::Metadata,
    Capability::MetadataServer,
    Capability::ListMetadata,
    Capability::Acl,
    Capability::Rights,
    Capability::ListMyRights,
    Capability::Sort,
    Capability::SortDisplay,
    Capability::ESort,
    Capability::ContextSort,
    Capability::ThreadOrderedSubject,
    Capability::ThreadReferences,
    Capability::ThreadRefs,
    Capability::SearchFuzzy,
    Capability::Filters,
    Capability::Replace,
    // RFC 9208 §1 ties this to SETQUOTA, which rejects users who may not set limits.
    Capability::QuotaSet,
    Capability::QuotaResMailbox,
    Capability::UrlAuth,
    Capability::UrlAuthBinary,
    Capability::FilterSieve,
];

impl Offer {
    /// Lists the capabilities in the order in which they are advertised.
    pub(crate) fn capabilities(&self) -> Vec<Capability> {
        let mut list = ALWAYS.to_vec();
        if self.logged_in {
            list.extend(AFTER_LOGIN);
            list.extend(self.sieve_server.map(Capability::ImapSieve));
            list.push(Capability::AppendLimit(Some(self.append_bytes_max)));
            if self.unauthenticate {
                list.push(Capability::Unauthenticate);
            }
            if self.compress && !self.compressed {
                list.push(Capability::CompressDeflate);
            }
        } else {
            self.extend_before_login(&mut list);
        }
        list
    }

    fn extend_before_login(&self, list: &mut Vec<Capability>) {
        if self.starttls {
            list.push(Capability::StartTls);
        }
        if !self.logins.passwords {
            // RFC 3501 §6.2.3, RFC 8314 §4.1: no mechanism that sends a password without TLS.
            list.push(Capability::LoginDisabled);
        }
        let mechanisms = self.logins.iter().map(convert::sasl_mechanism);
        list.extend(mechanisms.map(Capability::Auth));
    }

    /// Returns whether this capability's commands are permitted.
    pub(crate) fn has(&self, capability: Capability) -> bool {
        // RFC 4978 §3 defines a specific response for a second COMPRESS.
        let compresses = self.compress && capability == Capability::CompressDeflate;
        compresses || self.capabilities().contains(&capability)
    }
}

/// Returns the capability that advertises the message limit, if one is set (RFC 9738 §3).
pub(crate) fn message_limit(command: &CommandLimits) -> Option<Capability> {
    let all = command.messages_max.map(|limit| Capability::MessageLimit(limit.get()));
    all.or_else(|| command.saved_max.map(|limit| Capability::SaveLimit(limit.get())))
}

/// Removes the capabilities named in `hidden`.
pub(crate) fn advertised(mut list: Vec<Capability>, hidden: &[String]) -> Vec<Capability> {
    list.retain(|capability| !hidden.iter().any(|name| is_named(*capability, name)));
    list
}

/// Returns whether a capability holds for any backend: it is universal, or concerns only the login, which is always
/// handled here.
pub(crate) fn is_backend_independent(capability: Capability) -> bool {
    matches!(
        capability,
        Capability::Imap4Rev1
            | Capability::SaslIr
            | Capability::Id
            | Capability::StartTls
            | Capability::LoginDisabled
            | Capability::Auth(_)
    )
}

/// Returns whether the capability is a SCRAM mechanism.
pub(crate) fn is_scram(capability: Capability) -> bool {
    let scram = [SaslMechanism::ScramSha256, SaslMechanism::ScramSha256Plus];
    scram.map(Capability::Auth).contains(&capability)
}

/// Returns whether `name` is an advertised capability that may be hidden. Those that the protocol or password security
/// depends on may not.
#[must_use]
pub fn can_be_hidden(name: &str) -> bool {
    let richest = Offer {
        logged_in: true,
        starttls: false,
        logins: Mechanisms { passwords: true, channel_binding: true, access_tokens: true, certificate: true },
        compress: true,
        compressed: false,
        unauthenticate: true,
        append_bytes_max: 0,
        sieve_server: Some(""),
    };
    let mut list = richest.capabilities();
    richest.extend_before_login(&mut list);
    list.retain(|capability| *capability != Capability::Imap4Rev1);
    list.into_iter().any(|capability| is_named(capability, name))
}

/// Compares without the parameters of `APPENDLIMIT=n` and `IMAPSIEVE=url`, which vary.
fn is_named(capability: Capability, name: &str) -> bool {
    let capability = match capability {
        Capability::AppendLimit(_) => Capability::AppendLimit(None),
        Capability::ImapSieve(_) => Capability::ImapSieve(""),
        other => other,
    };
    let mut encoded = Vec::new();
    capability.encode(&mut encoded);
    let encoded = encoded.trim_suffix(b"=");
    encoded.eq_ignore_ascii_case(name.as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    const NO_MECHANISMS: Mechanisms =
        Mechanisms { passwords: false, channel_binding: false, access_tokens: false, certificate: false };

    const BARE: Offer = Offer {
        logged_in: false,
        starttls: true,
        logins: NO_MECHANISMS,
        compress: true,
        compressed: false,
        unauthenticate: false,
        append_bytes_max: 1,
        sieve_server: None,
    };

    /// RFC 3501 §6.2.3: LOGINDISABLED is advertised until the connection is encrypted.
    #[test]
    fn password_login_requires_tls() {
        let list = BARE.capabilities();
        assert!(list.contains(&Capability::StartTls) && list.contains(&Capability::LoginDisabled));
        assert!(!list.iter().any(|one| matches!(one, Capability::Auth(_))));
        let secure = Offer {
            starttls: false,
            logins: Mechanisms { passwords: true, channel_binding: true, ..NO_MECHANISMS },
            ..BARE
        };
        let list = secure.capabilities();
        assert!(list.contains(&Capability::Auth(SaslMechanism::ScramSha256Plus)));
        assert!(!list.contains(&Capability::LoginDisabled) && !list.contains(&Capability::StartTls));
    }

    /// RFC 4978 §3: COMPRESS=DEFLATE is not advertised once it is active.
    #[test]
    fn compression_is_not_advertised_when_active() {
        let after = Offer { logged_in: true, ..BARE };
        assert!(after.capabilities().contains(&Capability::CompressDeflate));
        let compressed = Offer { compressed: true, ..after };
        assert!(!compressed.capabilities().contains(&Capability::CompressDeflate));
        assert!(!after.capabilities().contains(&Capability::StartTls));
        assert!(
            compressed.has(Capability::CompressDeflate),
            "permitted, so that the handler can report COMPRESSIONACTIVE"
        );
        let never = Offer { compress: false, ..after };
        assert!(!never.capabilities().contains(&Capability::CompressDeflate));
        assert!(!never.has(Capability::CompressDeflate));
    }

    /// RFC 9051 §6.1.1, appendix A: both in every state.
    #[test]
    fn both_revisions_are_advertised() {
        for logged_in in [false, true] {
            let offer = Offer { logged_in, ..BARE };
            let list = offer.capabilities();
            assert!(list.starts_with(&[Capability::Imap4Rev1, Capability::Imap4Rev2]));
        }
    }

    /// RFC 6785 §2.1: advertised with the ManageSieve URL, and omitted if there is none.
    #[test]
    fn imapsieve_is_advertised_with_its_server() {
        let url = "sieve://sieve.example.com";
        let offer = Offer { logged_in: true, sieve_server: Some(url), ..BARE };
        assert!(offer.has(Capability::ImapSieve(url)));
        let list = Offer { sieve_server: None, ..offer }.capabilities();
        assert!(!list.iter().any(|one| matches!(one, Capability::ImapSieve(_))));
    }

    #[test]
    fn only_optional_advertised_capabilities_can_be_hidden() {
        for name in
            ["QRESYNC", "qresync", "IMAP4rev2", "APPENDLIMIT", "AUTH=PLAIN", "COMPRESS=DEFLATE", "IMAPSIEVE"]
        {
            assert!(can_be_hidden(name), "{name}");
        }
        for name in ["IMAP4rev1", "LOGINDISABLED", "STARTTLS", "FROB", ""] {
            assert!(!can_be_hidden(name), "{name}");
        }
        let hidden = ["qresync".to_owned(), "APPENDLIMIT".to_owned()];
        let list = vec![Capability::CondStore, Capability::QResync, Capability::AppendLimit(Some(7))];
        assert_eq!(advertised(list, &hidden), [Capability::CondStore]);
    }
}
