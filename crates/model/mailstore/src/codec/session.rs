//! Logins and sessions.

use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;
use proto_convert::{Format, decode, encode, enums, formats, messages, oneofs, scalars};

use super::field::{Fixed, Short};
use super::{Required, Wire, proto};
use crate::error::DecodeError;
use crate::login::{LoginRule, Protocols};
use crate::ports::{
    AccessTokenFault, ChannelBinding, ClientCertificate, Login, LoginFailure, LoginLimit, LoginRequest,
    SaslOutcome, SessionInfo, SessionNotice,
};
use proto::sasl_outcome::Kind;

messages! {
    LoginRequest => LoginRequest {
        binding as Required, protocol as ProtocolName, peer, peer_is_shared, secure, user, mechanism, proxy, certificate,
        handoff_token => pass, supports_passthrough => forwards, program, default_backend => stranger_home,
    };
    ChannelBinding => ChannelBinding { tls_exporter, tls_server_end_point };
    ClientCertificate => ClientCertificate { chain, signed, scheme as Short, signature };
    Login => Login { account, address, session, token, proxy, credentials_version, master, backend => home };
    SessionInfo => SessionInfo { session, account, address, protocol, peer, proxy, since, backend => home, master };
}

scalars! {
    Arc<ClientCertificate> => proto::ClientCertificate, |certificate| ClientCertificate::to_wire(certificate),
        |wire| ClientCertificate::from_wire(wire).map(Self::new);
}

enums! {
    LoginLimit => LoginLimit {
        Unspecified, FailuresPerUser, FailuresPerAddress, FailuresPerSharedAddress, SessionsPerUserAndAddress,
        SessionsPerUser, Sessions,
    };
    AccessTokenFault => AccessTokenFault {
        Unspecified, Malformed, Algorithm, Key, Signature, Issuer, Audience, Expired, NotYetValid, Scope, Inactive, User,
    };
    Option<LoginRule> => LoginRule {
        None => Unspecified,
        Some(LoginRule::Protocol) => Protocol,
        Some(LoginRule::Network) => Network,
        Some(LoginRule::Backend) => Backend,
    };
}

oneofs! {
    SessionNotice => session_notice::Kind in SessionNotice.kind, "session notice" {
        TokenRenewed(token) => TokenRenewed(token),
        Ended(reason) => Ended(reason as EndReason),
    };
}

formats! {
    ProtocolName: &'static str => i32,
        |name| PROTOCOLS.into_iter().find(|(known, _)| known == name).map_or(0, |(_, number)| number.into()),
        |wire| {
            let known = PROTOCOLS.into_iter().find(|(_, number)| i32::from(*number) == wire);
            known.map(|(name, _)| name).ok_or(DecodeError::Unknown("protocol"))
        };
    EndReason: &'static str => String, |reason| (*reason).to_owned(),
        |wire| Ok(SESSION_END_REASONS.into_iter().find(|reason| *reason == wire).unwrap_or(ENDED));
}

const PROTOCOLS: [(&str, proto::Protocol); 7] = [
    ("imap", proto::Protocol::Imap),
    ("pop3", proto::Protocol::Pop3),
    ("managesieve", proto::Protocol::Managesieve),
    ("submission", proto::Protocol::Submission),
    (Protocols::JMAP, proto::Protocol::Jmap),
    (Protocols::SELF_SERVICE, proto::Protocol::SelfService),
    (Protocols::PASSWORD_CHANGE, proto::Protocol::PasswordChange),
];

/// The fallback for a session end reason that this version does not know.
const ENDED: &str = "session ended by the server";

/// The reasons for ending a session. Any other text is replaced when decoded.
const SESSION_END_REASONS: [&str; 6] = [
    ENDED,
    "kicked by the administrator",
    "account suspended",
    "account removed",
    "password changed",
    "token expired",
];

impl Wire<Bytes> for IpAddr {
    fn to_wire(&self) -> Bytes {
        match self {
            Self::V4(address) => Fixed::encode(&address.octets()),
            Self::V6(address) => Fixed::encode(&address.octets()),
        }
    }

    fn from_wire(octets: Bytes) -> Result<Self, DecodeError> {
        match <[u8; 4]>::try_from(&octets[..]) {
            Ok(octets) => Ok(octets.into()),
            Err(_) => Fixed::decode(octets, "peer").map(<Self as From<[u8; 16]>>::from),
        }
    }
}

/// The details of a failure are fields next to the `oneof`.
impl Wire<proto::SaslOutcome> for SaslOutcome {
    fn to_wire(&self) -> proto::SaslOutcome {
        let kind = match self {
            Self::Challenge(bytes) => Kind::Challenge(bytes.clone()),
            Self::Success { login, additional } => {
                Kind::Success(encode!(SaslSuccess { login as Required, additional }))
            }
            Self::Failure(failure) => return encode_failure(*failure),
            Self::Handoff { user, handoff_token: pass, additional } => {
                Kind::Elsewhere(encode!(SaslElsewhere { user, pass, additional }))
            }
            Self::Passthrough(server) => Kind::AtHome(server.to_wire()),
        };
        proto::SaslOutcome { kind: Some(kind), ..Default::default() }
    }

    fn from_wire(mut wire: proto::SaslOutcome) -> Result<Self, DecodeError> {
        Ok(match wire.kind.take().ok_or(DecodeError::Unknown("SASL outcome"))? {
            Kind::Challenge(bytes) => Self::Challenge(bytes),
            Kind::Success(success) => {
                decode!(success => SaslSuccess { login as Required, additional });
                Self::Success { login, additional }
            }
            Kind::Failure(number) => Self::Failure(decode_failure(number, &wire)?),
            Kind::Elsewhere(handoff) => {
                decode!(handoff => SaslElsewhere { user, pass, additional });
                Self::Handoff { user, handoff_token: pass, additional }
            }
            Kind::AtHome(server) => Self::Passthrough(Wire::from_wire(server)?),
        })
    }
}

fn encode_failure(failure: LoginFailure) -> proto::SaslOutcome {
    use proto::LoginFailure as Number;
    let alone = |number: Number| proto::SaslOutcome {
        kind: Some(Kind::Failure(number.into())),
        ..Default::default()
    };
    let limited = |number, limit: LoginLimit| proto::SaslOutcome { limit: limit.to_wire(), ..alone(number) };
    match failure {
        LoginFailure::Credentials => alone(Number::Credentials),
        LoginFailure::Malformed => alone(Number::Malformed),
        LoginFailure::Mechanism => alone(Number::Mechanism),
        LoginFailure::Limited(limit) => limited(Number::Limited, limit),
        LoginFailure::TooManySessions(limit) => limited(Number::TooManySessions, limit),
        LoginFailure::Cancelled => alone(Number::Cancelled),
        LoginFailure::AccessToken(fault) => {
            proto::SaslOutcome { token_fault: fault.to_wire(), ..alone(Number::AccessToken) }
        }
        LoginFailure::Certificate => alone(Number::Certificate),
        LoginFailure::Forbidden(rule) => {
            let number = match rule {
                LoginRule::Protocol | LoginRule::Network => Number::Credentials,
                LoginRule::Backend => Number::Unavailable,
            };
            proto::SaslOutcome { rule: Some(rule).to_wire(), ..alone(number) }
        }
        LoginFailure::Unavailable => alone(Number::Unavailable),
    }
}

fn decode_failure(number: i32, details: &proto::SaslOutcome) -> Result<LoginFailure, DecodeError> {
    use proto::LoginFailure as Number;
    let limit = LoginLimit::from_wire(details.limit)?;
    let rule = Option::<LoginRule>::from_wire(details.rule)?;
    Ok(match Number::try_from(number).unwrap_or_default() {
        Number::Unspecified => return Err(DecodeError::Unknown("login failure")),
        Number::Credentials => rule.map_or(LoginFailure::Credentials, LoginFailure::Forbidden),
        Number::Malformed => LoginFailure::Malformed,
        Number::Mechanism => LoginFailure::Mechanism,
        Number::Limited => LoginFailure::Limited(limit),
        Number::TooManySessions => LoginFailure::TooManySessions(limit),
        Number::Cancelled => LoginFailure::Cancelled,
        Number::AccessToken => LoginFailure::AccessToken(Wire::from_wire(details.token_fault)?),
        Number::Certificate => LoginFailure::Certificate,
        Number::Unavailable => rule.map_or(LoginFailure::Unavailable, LoginFailure::Forbidden),
    })
}
