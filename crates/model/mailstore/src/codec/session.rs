//! Callers, logins and sessions.

use std::net::IpAddr;
use std::sync::Arc;

use super::backend::backend_server;
use super::field::{account_id, address, all, bytes_of, each, fixed, optional, required};
use super::proto;
use crate::backend::BackendServer;
use crate::error::DecodeError;
use crate::ids::SessionId;
use crate::login::{LoginRule, Protocols};
use crate::ports::{
    AccessTokenFault, ChannelBinding, ClientCertificate, Login, LoginFailure, LoginLimit, LoginRequest,
    SaslOutcome, SessionInfo, SessionNotice,
};
use crate::time::Timestamp;

const IMAP: &str = "imap";
const POP3: &str = "pop3";
const MANAGESIEVE: &str = "managesieve";
const SUBMISSION: &str = "submission";

fn protocol(text: &str) -> proto::Protocol {
    match text {
        IMAP => proto::Protocol::Imap,
        POP3 => proto::Protocol::Pop3,
        Protocols::JMAP => proto::Protocol::Jmap,
        MANAGESIEVE => proto::Protocol::Managesieve,
        SUBMISSION => proto::Protocol::Submission,
        Protocols::SELF_SERVICE => proto::Protocol::SelfService,
        Protocols::PASSWORD_CHANGE => proto::Protocol::PasswordChange,
        _ => proto::Protocol::Unspecified,
    }
}

fn protocol_text(protocol: proto::Protocol) -> Result<&'static str, DecodeError> {
    match protocol {
        proto::Protocol::Unspecified => Err(DecodeError::Unknown("protocol")),
        proto::Protocol::Imap => Ok(IMAP),
        proto::Protocol::Pop3 => Ok(POP3),
        proto::Protocol::Jmap => Ok(Protocols::JMAP),
        proto::Protocol::Managesieve => Ok(MANAGESIEVE),
        proto::Protocol::Submission => Ok(SUBMISSION),
        proto::Protocol::SelfService => Ok(Protocols::SELF_SERVICE),
        proto::Protocol::PasswordChange => Ok(Protocols::PASSWORD_CHANGE),
    }
}

impl From<&LoginRequest> for proto::LoginRequest {
    fn from(request: &LoginRequest) -> Self {
        Self {
            user: request.user.clone(),
            mechanism: request.mechanism.clone(),
            protocol: protocol(request.protocol).into(),
            peer: match request.peer {
                IpAddr::V4(address) => bytes_of(&address.octets()),
                IpAddr::V6(address) => bytes_of(&address.octets()),
            },
            secure: request.secure,
            binding: Some(proto::ChannelBinding {
                tls_exporter: request.binding.tls_exporter.clone(),
                tls_server_end_point: request.binding.tls_server_end_point.clone(),
            }),
            proxy: request.proxy.to_string(),
            peer_is_shared: request.peer_is_shared,
            certificate: request.certificate.as_deref().map(Into::into),
            pass: request.handoff_token.clone(),
            forwards: request.supports_passthrough,
            program: request.program.as_deref().cloned(),
            stranger_home: request.default_backend.as_ref().map(ToString::to_string),
        }
    }
}

impl From<&ClientCertificate> for proto::ClientCertificate {
    fn from(certificate: &ClientCertificate) -> Self {
        Self {
            chain: certificate.chain.clone(),
            signed: certificate.signed.clone(),
            scheme: certificate.scheme.into(),
            signature: certificate.signature.clone(),
        }
    }
}

impl TryFrom<proto::ClientCertificate> for ClientCertificate {
    type Error = DecodeError;

    fn try_from(certificate: proto::ClientCertificate) -> Result<Self, DecodeError> {
        Ok(Self {
            chain: certificate.chain,
            signed: certificate.signed,
            scheme: u16::try_from(certificate.scheme).map_err(|_| DecodeError::Invalid("scheme"))?,
            signature: certificate.signature,
        })
    }
}

impl TryFrom<proto::LoginRequest> for LoginRequest {
    type Error = DecodeError;

    fn try_from(request: proto::LoginRequest) -> Result<Self, DecodeError> {
        let binding = request.binding.as_ref().ok_or(DecodeError::Missing("binding"))?;
        Ok(Self {
            protocol: protocol_text(request.protocol())?,
            peer: peer(&request.peer)?,
            peer_is_shared: request.peer_is_shared,
            secure: request.secure,
            binding: ChannelBinding {
                tls_exporter: binding.tls_exporter.clone(),
                tls_server_end_point: binding.tls_server_end_point.clone(),
            },
            user: request.user,
            mechanism: request.mechanism,
            proxy: request.proxy.into(),
            certificate: optional(request.certificate)?.map(Arc::new),
            handoff_token: request.pass,
            supports_passthrough: request.forwards,
            program: request.program.map(Into::into),
            default_backend: optional_server(request.stranger_home)?,
        })
    }
}

fn optional_server(text: Option<String>) -> Result<Option<BackendServer>, DecodeError> {
    text.as_deref().map(backend_server).transpose()
}

fn peer(octets: &[u8]) -> Result<IpAddr, DecodeError> {
    if let Ok(octets) = <[u8; 4]>::try_from(octets) {
        return Ok(octets.into());
    }
    fixed::<16>(octets, "peer").map(IpAddr::from)
}

impl From<&Login> for proto::Login {
    fn from(login: &Login) -> Self {
        Self {
            account: bytes_of(&login.account.0),
            address: login.address.as_str().to_owned(),
            session: bytes_of(&login.session.0),
            token: login.token.clone(),
            proxy: login.proxy.to_string(),
            credentials_version: login.credentials_version,
            master: login.master.as_ref().map(ToString::to_string),
            home: login.backend.as_ref().map(ToString::to_string),
        }
    }
}

impl TryFrom<proto::Login> for Login {
    type Error = DecodeError;

    fn try_from(login: proto::Login) -> Result<Self, DecodeError> {
        Ok(Self {
            account: account_id(&login.account)?,
            address: address(&login.address)?,
            session: SessionId(fixed(&login.session, "session")?),
            token: login.token,
            proxy: login.proxy.into(),
            credentials_version: login.credentials_version,
            master: login.master.as_deref().map(address).transpose()?,
            backend: optional_server(login.home)?,
        })
    }
}

impl From<LoginLimit> for proto::LoginLimit {
    fn from(limit: LoginLimit) -> Self {
        match limit {
            LoginLimit::FailuresPerUser => Self::FailuresPerUser,
            LoginLimit::FailuresPerAddress => Self::FailuresPerAddress,
            LoginLimit::FailuresPerSharedAddress => Self::FailuresPerSharedAddress,
            LoginLimit::SessionsPerUserAndAddress => Self::SessionsPerUserAndAddress,
            LoginLimit::SessionsPerUser => Self::SessionsPerUser,
            LoginLimit::Sessions => Self::Sessions,
            LoginLimit::Unspecified => Self::Unspecified,
        }
    }
}

impl From<proto::LoginLimit> for LoginLimit {
    fn from(limit: proto::LoginLimit) -> Self {
        match limit {
            proto::LoginLimit::Unspecified => Self::Unspecified,
            proto::LoginLimit::FailuresPerUser => Self::FailuresPerUser,
            proto::LoginLimit::FailuresPerAddress => Self::FailuresPerAddress,
            proto::LoginLimit::FailuresPerSharedAddress => Self::FailuresPerSharedAddress,
            proto::LoginLimit::SessionsPerUserAndAddress => Self::SessionsPerUserAndAddress,
            proto::LoginLimit::SessionsPerUser => Self::SessionsPerUser,
            proto::LoginLimit::Sessions => Self::Sessions,
        }
    }
}

impl From<AccessTokenFault> for proto::AccessTokenFault {
    fn from(fault: AccessTokenFault) -> Self {
        match fault {
            AccessTokenFault::Malformed => Self::Malformed,
            AccessTokenFault::Algorithm => Self::Algorithm,
            AccessTokenFault::Key => Self::Key,
            AccessTokenFault::Signature => Self::Signature,
            AccessTokenFault::Issuer => Self::Issuer,
            AccessTokenFault::Audience => Self::Audience,
            AccessTokenFault::Expired => Self::Expired,
            AccessTokenFault::NotYetValid => Self::NotYetValid,
            AccessTokenFault::Scope => Self::Scope,
            AccessTokenFault::Inactive => Self::Inactive,
            AccessTokenFault::User => Self::User,
            AccessTokenFault::Unspecified => Self::Unspecified,
        }
    }
}

impl From<proto::AccessTokenFault> for AccessTokenFault {
    fn from(fault: proto::AccessTokenFault) -> Self {
        match fault {
            proto::AccessTokenFault::Unspecified => Self::Unspecified,
            proto::AccessTokenFault::Malformed => Self::Malformed,
            proto::AccessTokenFault::Algorithm => Self::Algorithm,
            proto::AccessTokenFault::Key => Self::Key,
            proto::AccessTokenFault::Signature => Self::Signature,
            proto::AccessTokenFault::Issuer => Self::Issuer,
            proto::AccessTokenFault::Audience => Self::Audience,
            proto::AccessTokenFault::Expired => Self::Expired,
            proto::AccessTokenFault::NotYetValid => Self::NotYetValid,
            proto::AccessTokenFault::Scope => Self::Scope,
            proto::AccessTokenFault::Inactive => Self::Inactive,
            proto::AccessTokenFault::User => Self::User,
        }
    }
}

/// The wire fields of a login failure. Earlier versions know only the first.
struct FailureParts {
    failure: proto::LoginFailure,
    limit: proto::LoginLimit,
    token_fault: proto::AccessTokenFault,
    rule: proto::LoginRule,
}

impl From<LoginFailure> for FailureParts {
    fn from(failure: LoginFailure) -> Self {
        use proto::LoginFailure as Wire;
        let alone = |failure| Self {
            failure,
            limit: proto::LoginLimit::Unspecified,
            token_fault: proto::AccessTokenFault::Unspecified,
            rule: proto::LoginRule::Unspecified,
        };
        let limited = |failure, limit: LoginLimit| Self { limit: limit.into(), ..alone(failure) };
        match failure {
            LoginFailure::Credentials => alone(Wire::Credentials),
            LoginFailure::Malformed => alone(Wire::Malformed),
            LoginFailure::Mechanism => alone(Wire::Mechanism),
            LoginFailure::Limited(limit) => limited(Wire::Limited, limit),
            LoginFailure::TooManySessions(limit) => limited(Wire::TooManySessions, limit),
            LoginFailure::Cancelled => alone(Wire::Cancelled),
            LoginFailure::AccessToken(fault) => {
                Self { token_fault: fault.into(), ..alone(Wire::AccessToken) }
            }
            LoginFailure::Certificate => alone(Wire::Certificate),
            LoginFailure::Forbidden(rule) => {
                let (rule, failure) = match rule {
                    LoginRule::Protocol => (proto::LoginRule::Protocol, Wire::Credentials),
                    LoginRule::Network => (proto::LoginRule::Network, Wire::Credentials),
                    LoginRule::Backend => (proto::LoginRule::Backend, Wire::Unavailable),
                };
                Self { rule, ..alone(failure) }
            }
            LoginFailure::Unavailable => alone(Wire::Unavailable),
        }
    }
}

fn failure_of(
    failure: proto::LoginFailure,
    limit: LoginLimit,
    token_fault: AccessTokenFault,
    rule: Option<LoginRule>,
) -> Result<LoginFailure, DecodeError> {
    use proto::LoginFailure as Wire;
    match failure {
        Wire::Unspecified => Err(DecodeError::Unknown("login failure")),
        Wire::Credentials => Ok(rule.map_or(LoginFailure::Credentials, LoginFailure::Forbidden)),
        Wire::Malformed => Ok(LoginFailure::Malformed),
        Wire::Mechanism => Ok(LoginFailure::Mechanism),
        Wire::Limited => Ok(LoginFailure::Limited(limit)),
        Wire::TooManySessions => Ok(LoginFailure::TooManySessions(limit)),
        Wire::Cancelled => Ok(LoginFailure::Cancelled),
        Wire::AccessToken => Ok(LoginFailure::AccessToken(token_fault)),
        Wire::Certificate => Ok(LoginFailure::Certificate),
        Wire::Unavailable => Ok(rule.map_or(LoginFailure::Unavailable, LoginFailure::Forbidden)),
    }
}

impl From<&SaslOutcome> for proto::SaslOutcome {
    fn from(outcome: &SaslOutcome) -> Self {
        use proto::sasl_outcome::Kind;
        let mut limit = proto::LoginLimit::Unspecified;
        let mut token_fault = proto::AccessTokenFault::Unspecified;
        let mut rule = proto::LoginRule::Unspecified;
        let kind = match outcome {
            SaslOutcome::Challenge(bytes) => Kind::Challenge(bytes.clone()),
            SaslOutcome::Success { login, additional } => Kind::Success(proto::SaslSuccess {
                login: Some(login.into()),
                additional: additional.clone(),
            }),
            SaslOutcome::Failure(failure) => {
                let parts = FailureParts::from(*failure);
                limit = parts.limit;
                token_fault = parts.token_fault;
                rule = parts.rule;
                Kind::Failure(parts.failure.into())
            }
            SaslOutcome::Handoff { user, handoff_token: pass, additional } => {
                Kind::Elsewhere(proto::SaslElsewhere {
                    user: user.as_str().to_owned(),
                    pass: pass.clone(),
                    additional: additional.clone(),
                })
            }
            SaslOutcome::Passthrough(server) => Kind::AtHome(server.to_string()),
        };
        Self { kind: Some(kind), limit: limit.into(), token_fault: token_fault.into(), rule: rule.into() }
    }
}

impl TryFrom<proto::SaslOutcome> for SaslOutcome {
    type Error = DecodeError;

    fn try_from(outcome: proto::SaslOutcome) -> Result<Self, DecodeError> {
        use proto::sasl_outcome::Kind;
        const UNKNOWN: DecodeError = DecodeError::Unknown("SASL outcome");
        // A limit unknown to this version decodes as unspecified.
        let limit = outcome.limit().into();
        let token_fault = outcome.token_fault().into();
        let rule = match outcome.rule() {
            proto::LoginRule::Unspecified => None,
            proto::LoginRule::Protocol => Some(LoginRule::Protocol),
            proto::LoginRule::Network => Some(LoginRule::Network),
            proto::LoginRule::Backend => Some(LoginRule::Backend),
        };
        Ok(match outcome.kind.ok_or(UNKNOWN)? {
            Kind::Challenge(bytes) => Self::Challenge(bytes),
            Kind::Success(success) => {
                Self::Success { login: required(success.login, "login")?, additional: success.additional }
            }
            Kind::Failure(number) => {
                let failure = proto::LoginFailure::try_from(number).map_err(|_| UNKNOWN)?;
                Self::Failure(failure_of(failure, limit, token_fault, rule)?)
            }
            Kind::Elsewhere(active_backend) => Self::Handoff {
                user: address(&active_backend.user)?,
                handoff_token: active_backend.pass,
                additional: active_backend.additional,
            },
            Kind::AtHome(text) => Self::Passthrough(backend_server(&text)?),
        })
    }
}

/// The fallback for a session end reason that this version does not know.
const ENDED: &str = "session ended by the server";

/// The reasons for ending a session. Any other text is replaced when decoded.
pub const SESSION_END_REASONS: [&str; 6] = [
    ENDED,
    "kicked by the administrator",
    "account suspended",
    "account removed",
    "password changed",
    "token expired",
];

impl From<&SessionNotice> for proto::SessionNotice {
    fn from(notice: &SessionNotice) -> Self {
        use proto::session_notice::Kind;
        Self {
            kind: Some(match notice {
                SessionNotice::TokenRenewed(token) => Kind::TokenRenewed(token.clone()),
                SessionNotice::Ended(reason) => Kind::Ended((*reason).to_owned()),
            }),
        }
    }
}

impl TryFrom<proto::SessionNotice> for SessionNotice {
    type Error = DecodeError;

    fn try_from(notice: proto::SessionNotice) -> Result<Self, DecodeError> {
        use proto::session_notice::Kind;
        Ok(match notice.kind.ok_or(DecodeError::Unknown("session notice"))? {
            Kind::TokenRenewed(token) => Self::TokenRenewed(token),
            Kind::Ended(text) => {
                let known = SESSION_END_REASONS.into_iter().find(|reason| *reason == text);
                Self::Ended(known.unwrap_or(ENDED))
            }
        })
    }
}

impl From<&SessionInfo> for proto::SessionInfo {
    fn from(info: &SessionInfo) -> Self {
        Self {
            session: bytes_of(&info.session.0),
            account: bytes_of(&info.account.0),
            address: info.address.as_str().to_owned(),
            protocol: info.protocol.clone(),
            peer: info.peer.clone(),
            proxy: info.proxy.clone(),
            since: info.since.0,
            home: info.backend.as_ref().map(ToString::to_string),
            master: info.master.as_ref().map(ToString::to_string),
        }
    }
}

impl TryFrom<proto::SessionInfo> for SessionInfo {
    type Error = DecodeError;

    fn try_from(info: proto::SessionInfo) -> Result<Self, DecodeError> {
        Ok(Self {
            session: SessionId(fixed(&info.session, "session")?),
            account: account_id(&info.account)?,
            address: address(&info.address)?,
            protocol: info.protocol,
            peer: info.peer,
            proxy: info.proxy,
            since: Timestamp(info.since),
            backend: optional_server(info.home)?,
            master: info.master.as_deref().map(address).transpose()?,
        })
    }
}

impl From<&[SessionInfo]> for proto::SessionInfos {
    fn from(sessions: &[SessionInfo]) -> Self {
        Self { sessions: all(sessions) }
    }
}

impl TryFrom<proto::SessionInfos> for Vec<SessionInfo> {
    type Error = DecodeError;

    fn try_from(sessions: proto::SessionInfos) -> Result<Self, DecodeError> {
        each(sessions.sessions)
    }
}
