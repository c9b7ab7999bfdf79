//! Typed settings, parsed from a TOML file, the environment and the command line into plain structs.
//!
//! Every option is declared once, in `sections/`, with its type, default, range and docs. The structs, the checks, the
//! sample file ([`sample`]) and the reference ([`reference()`]) are made from that declaration. Unknown keys are
//! refused with their position and the nearest known name, and all problems are reported at once.
//!
//! It depends on no other workspace crate: each owns its options struct, and `server` fills it from these sections. No
//! other crate reads the environment.
//!
//! Start reading at [`Settings::load`], then at one of the sections, for example [`Limits`].

#![deny(missing_docs)]

mod auto;
mod checks;
mod choices;
mod destination;
mod document;
mod duration;
pub mod edit;
mod fixed;
mod ignored;
mod layers;
mod named;
mod nearest;
mod network;
mod node;
mod problem;
mod reader;
mod redacted;
mod role_scope;
mod s3_login;
mod section;
mod sections;
mod settings;
mod shared;
mod show;
mod size;
mod value;

pub use auto::Auto;
pub use choices::{
    CertificateName, LogFormat, LogLevel, MailProtocol, OtlpProtocol, OtlpSignal, OverQuota, ReadPolicy,
    Role, S3CredentialSource, SharingScope, SmarthostTls, TableEngine, TlsVersion, TokenAlgorithm,
    UserSource,
};
pub use destination::DestinationSettings;
pub use document::{reference, sample};
pub use fixed::{FIXED_LIMITS, FixedLimit};
pub use ignored::ignored_variables;
pub use layers::{Override, Sources};
pub use named::NamedValue;
pub use node::NodeAddress;
pub use problem::{Fault, Origin, Problem, ProblemKind};
pub use role_scope::has_effect;
pub use s3_login::{S3Login, aws_variable};
pub use section::OptionInfo;
pub use sections::{
    Account, Auth, Autoconfig, Backup, Cluster, Console, Encryption, History, Identity, Imap, Jmap, Ldap,
    Limits, Listen, Lmtp, Log, OAuth, Offload, Passthrough, Pop3, Quota, Rspamd, Server, Sharing, Sieve, Sql,
    Storage, Submission, Telemetry, Tls, Undelete, Webhook,
};
pub use settings::{Settings, options};
pub use shared::USER_LOOKUP_KEYS;
pub use show::{Effective, without_path};
pub use size::{ByteSize, SIZE_UNITS, parse_size};
