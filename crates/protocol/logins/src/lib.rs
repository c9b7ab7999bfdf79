//! The protocol-independent login flow, from a connection to an authenticated session.
//!
//! [`Logins`] holds a role's login configuration. An [`Exchange`] relays the client's SASL messages to the storage,
//! counts the session against the limits, delays the reply to a possible password guess, and records the outcome in
//! metrics and the authentication log. A [`StorageSession`] then makes the session's calls, and [`session_end`] keeps
//! it registered. Users whose accounts are still on a backend are logged in there through [`BackendConnector`].
//!
//! The crate is protocol-agnostic: each role encodes its own replies. It does not verify passwords either; the storage
//! does.
//!
//! Start reading at [`Exchange`].
#![deny(missing_docs)]

mod bearer;
mod exchange;
mod mail_log;
mod mechanisms;
mod metrics;
mod options;
mod outcome;
mod passthrough;
mod registration;
mod repeats;
mod session;
mod traced;

pub use exchange::{Admitted, Exchange, Logins, SaslPrompter, Verdict};
pub use mail_log::ChangeContext;
pub use mechanisms::Mechanisms;
pub use metrics::{LoginMetrics, Stage};
pub use options::{LacksScramSignal, LoginOptions};
pub use outcome::{explain, explain_limit, is_guess};
pub use passthrough::{
    BackendConnection, BackendConnector, BackendCredentials, BackendLoginError, PassthroughConnector,
};
pub use registration::{SessionEnd, ended, session_end};
pub use repeats::Repeats;
pub use session::{StorageSession, error_type, log_error};
pub use traced::{session_upload, traced_stream};
