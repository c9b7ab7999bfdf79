//! Command errors and their exit codes.

use std::error::Error;
use std::io;
use std::path::PathBuf;
use std::process::ExitCode;

use mailstore::domain::DomainError;
use mailstore::login::AppPasswordError;
use mailstore::{Outage, Rejection, StoreError};
use rpc::RpcError;

use crate::account_file::AccountFileError;

/// Classifies an error by who has to act.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ErrorKind {
    /// The caller must correct the command.
    Client,
    /// Transient: the same command may succeed later.
    Transient,
    /// The operator of the servers must act.
    Internal,
}

/// Why a command failed.
#[derive(Debug, thiserror::Error)]
pub enum CliError {
    /// The service rejected the request or failed.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The service rejected the request or failed for one of several accounts.
    #[error("{account}")]
    Account {
        /// The account as given on the command line.
        account: String,
        /// The cause.
        source: StoreError,
    },
    /// A rejection, with its object and remedy.
    #[error("{message}")]
    Explained {
        /// The whole message.
        message: String,
        /// The exit code of the rejection.
        exit: Exit,
    },
    /// The account has no session with this ID.
    #[error(
        "{account} has no session {session}, unless it is between two leaders, in which case it ends too; see `facteur session list {account}`"
    )]
    NoSuchSession {
        /// The account as given on the command line.
        account: String,
        /// The requested session.
        session: mailstore::SessionId,
    },
    /// An account list contains an invalid entry.
    #[error("expected an account address or ID: {0}")]
    InvalidAccountName(String),
    /// The freeze expired, so the backend serves the account again.
    #[error("the freeze of {0} expired; freeze it again and rerun the incremental import")]
    FreezeExpired(String),
    /// The service is unreachable.
    #[error("cannot connect to the administration service")]
    Connection(#[from] RpcError),
    /// Connecting to the Unix socket failed.
    #[error("cannot connect to the administration service at {path}", path = .path.display())]
    Socket {
        /// The socket's path.
        path: PathBuf,
        /// The cause.
        source: RpcError,
    },
    /// `--server` was given without its certificate files.
    #[error("--server requires --ca, --cert and --key")]
    CertificateMissing,
    /// A token's domains do not fit its role.
    #[error("the role domain-admin needs --domain, and site-admin takes none")]
    TokenScope,
    /// No limit was given.
    #[error("specify --storage, --messages or --mailboxes")]
    NothingToSet,
    /// No filter selects the mail to restore.
    #[error("specify --mailbox, --since, --before, --from or --subject")]
    NoFilter,
    /// Prompting for the password failed.
    #[error("cannot prompt for a password (use --password-stdin)")]
    Prompt(#[source] io::Error),
    /// The password cannot be read.
    #[error("cannot read the password")]
    Input(#[source] io::Error),
    /// A file cannot be read.
    #[error("cannot read {path}", path = .path.display())]
    File {
        /// The file's path.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// The archive of the doctor cannot be written.
    #[error("cannot write {path}", path = .path.display())]
    Bundle {
        /// The file's path.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A Sieve script is invalid.
    #[error("the script was not stored")]
    ScriptRefused,
    /// The two passwords differ.
    #[error("the passwords do not match")]
    PasswordsDiffer,
    /// A lock marker or a hash was given as a password.
    #[error(
        "this is a lock marker or a hash, not a password; import a hash with --hash, or block logins with `facteur account suspend`"
    )]
    NotAPassword,
    /// No password was given.
    #[error("the password is empty")]
    PasswordEmpty,
    /// The topology group rejected the change.
    #[error(transparent)]
    Refused(#[from] topology::Rejection),
    /// A cluster command refused or failed.
    #[error(transparent)]
    Cluster(#[from] crate::ClusterError),
    /// The node has no topology yet.
    #[error("the connected node has not joined a cluster yet; its /readyz reports why")]
    NoCluster,
    /// A password hash is invalid.
    #[error(transparent)]
    Hash(#[from] sasl::AuthError),
    /// An account file is empty or cannot be parsed.
    #[error(transparent)]
    Accounts(#[from] AccountFileError),
    /// Some lines of an account file were rejected.
    #[error("lines rejected: {0}; fix them and rerun the command to add them")]
    LinesRefused(usize),
    /// There is no such node.
    #[error("no such node: {0}; `facteur cluster members` lists the nodes")]
    NoSuchNode(String),
    /// These storage nodes did not report their status.
    #[error("no status from {}", .0.join(", "))]
    NodesUnreachable(Vec<String>),
    /// The doctor found problems, or could not check everything.
    #[error("{0}")]
    Unhealthy(String),
    /// The connected node did not respond in time.
    #[error("the connected node did not respond within {} seconds", .0.as_secs())]
    NoResponse(std::time::Duration),
    /// A list lacks the entries of these storage nodes.
    #[error("the list is incomplete: no response from {}", .0.join(", "))]
    ListIncomplete(Vec<String>),
    /// Planned replica moves were abandoned or never started.
    #[error("moves not made: {count}; {}", .causes.join("; "))]
    MovesLeft {
        /// The number of moves.
        count: usize,
        /// The nodes that are the cause, each with its state.
        causes: Vec<String>,
    },
    /// There is no such group.
    #[error("no such group: {0}; `facteur group list` lists the groups")]
    NoSuchGroup(u32),
    /// The cluster's current state does not allow the operation.
    #[error("{0}")]
    InvalidState(&'static str),
    /// A backup failed.
    #[error("backup failed: {0}; the storage nodes will retry")]
    BackupFailed(String),
    /// Storage nodes write their backups to different destinations.
    #[error("the list is incomplete: the storage nodes do not share one backup destination")]
    BackupSplit,
    /// The account may exist, but not in a backup of that time.
    #[error("no backup contains {0} at the requested time; `facteur backup list` shows the saved times")]
    NotInBackup(String),
    /// Files or accounts of a backup are damaged.
    #[error("damaged items in the backup: {0}; everything else can be restored")]
    BackupDamaged(usize),
    /// Some accounts were only partially restored.
    #[error("accounts only partially restored: {0}")]
    PartiallyRestored(usize),
    /// The server or the connection failed during a restore.
    #[error(
        "the restore was interrupted ({0}); it is safe to run the same command again, which continues it"
    )]
    RestoreInterrupted(StoreError),
    /// Part of a backup could not be read, and what it held is unknown.
    #[error(
        "the backup is damaged or incomplete, so accounts or messages may be missing; see `facteur backup verify`"
    )]
    BackupIncomplete,
    /// Slot moves were abandoned.
    #[error("{0} slots were not moved: a group timed out, or the move was cancelled")]
    SlotsLeft(usize),
    /// There is no terminal to prompt for confirmation.
    #[error("cannot prompt for confirmation (use --yes)")]
    Confirmation(#[source] io::Error),
    /// The operator did not confirm.
    #[error("nothing was changed")]
    NotConfirmed,
    /// Writing the output failed.
    #[error("cannot write the output")]
    Output(#[from] io::Error),
}

/// A command's exit code, from `sysexits.h`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub enum Exit {
    /// The command succeeded.
    Success = 0,
    /// The command line is invalid.
    Usage = 64,
    /// The input is invalid.
    Data = 65,
    /// There is no such account.
    NoUser = 67,
    /// There is no such node.
    NoHost = 68,
    /// The service is unreachable.
    Unavailable = 69,
    /// A bug or data corruption.
    Internal = 70,
    /// The object already exists, or a limit is reached.
    CannotCreate = 73,
    /// Reading or writing failed.
    InputOutput = 74,
    /// A retry may succeed. For a write, the outcome is unknown.
    TemporaryFailure = 75,
    /// Not permitted.
    NoPermission = 77,
    /// Certificate files are missing or unusable.
    Configuration = 78,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit as u8)
    }
}

impl CliError {
    /// Returns the error's class.
    #[must_use]
    pub fn kind(&self) -> ErrorKind {
        match self.exit() {
            Exit::TemporaryFailure | Exit::Unavailable => ErrorKind::Transient,
            Exit::Internal | Exit::InputOutput | Exit::Configuration => ErrorKind::Internal,
            Exit::Success
            | Exit::Usage
            | Exit::Data
            | Exit::NoUser
            | Exit::NoHost
            | Exit::CannotCreate
            | Exit::NoPermission => ErrorKind::Client,
        }
    }

    /// Returns whether the same command may succeed later.
    #[must_use]
    pub fn is_retryable(&self) -> bool {
        self.kind() == ErrorKind::Transient
    }

    /// Returns the exit code.
    #[must_use]
    pub fn exit(&self) -> Exit {
        match self {
            Self::Store(error) | Self::Account { source: error, .. } | Self::RestoreInterrupted(error) => {
                exit_of_store(error)
            }
            Self::Explained { exit, .. } => *exit,
            Self::Connection(error) | Self::Socket { source: error, .. } => exit_of_connection(error),
            Self::CertificateMissing | Self::NothingToSet | Self::NoFilter | Self::TokenScope => Exit::Usage,
            Self::Prompt(_) | Self::Confirmation(_) => Exit::Usage,
            Self::PasswordsDiffer
            | Self::PasswordEmpty
            | Self::NotAPassword
            | Self::NoSuchSession { .. }
            | Self::InvalidAccountName(_)
            | Self::NoSuchGroup(_)
            | Self::NotConfirmed
            | Self::Hash(_)
            | Self::Accounts(_)
            | Self::LinesRefused(_)
            | Self::File { .. }
            | Self::ScriptRefused => Exit::Data,
            Self::Refused(rejection) => exit_of_topology(*rejection),
            Self::Cluster(error) => error.exit(),
            Self::NoCluster | Self::NoResponse(_) => Exit::Unavailable,
            Self::NoSuchNode(_) => Exit::NoHost,
            Self::NodesUnreachable(_)
            | Self::Unhealthy(_)
            | Self::ListIncomplete(_)
            | Self::MovesLeft { .. } => Exit::TemporaryFailure,
            Self::NotInBackup(_) => Exit::NoUser,
            Self::BackupDamaged(_) | Self::PartiallyRestored(_) | Self::BackupIncomplete => Exit::Internal,
            Self::BackupFailed(_)
            | Self::BackupSplit
            | Self::InvalidState(_)
            | Self::SlotsLeft(_)
            | Self::FreezeExpired(_) => Exit::TemporaryFailure,
            Self::Bundle { .. } => Exit::CannotCreate,
            Self::Input(_) | Self::Output(_) => Exit::InputOutput,
        }
    }

    /// Formats the error, its causes and any hint as one line.
    #[must_use]
    pub fn line(&self) -> String {
        let mut line = match self {
            Self::Store(error) => explain(error),
            _ => self.to_string(),
        };
        let mut cause = self.source();
        while let Some(error) = cause {
            // A transparent error repeats its source's message.
            let text = error.downcast_ref().map_or_else(|| error.to_string(), explain);
            if !line.ends_with(&text) {
                line = format!("{line}: {text}");
            }
            cause = error.source();
        }
        if let Self::Socket { source, .. } = self {
            line.push_str(socket_hint(source));
        }
        line.replace(['\r', '\n'], " ")
    }
}

/// Explains an error whose own text is too general for an administrator.
fn explain(error: &StoreError) -> String {
    let explanation = match error {
        StoreError::Unavailable(outage @ (Outage::NoBackups | Outage::NoSuchCluster)) => {
            return outage.to_string();
        }
        StoreError::NoSpace => {
            "no space left: a storage node's disk has reached its reserve (`storage.reserve_bytes`, `storage.reserve_percent`); \
             see `facteur doctor`"
        }
        StoreError::Unauthorized => {
            "not authorised; over the network, admin commands need a certificate from `facteur pki issue admin`"
        }
        _ => return error.to_string(),
    };
    explanation.to_owned()
}

/// Returns a hint to append to a socket connection error.
fn socket_hint(error: &RpcError) -> &'static str {
    let RpcError::Socket(error) = error else {
        return "";
    };
    match error.kind() {
        io::ErrorKind::NotFound => "; start the server, or locate it with --config, --data-dir or --socket",
        io::ErrorKind::ConnectionRefused => "; the server that owned this socket has exited: start it",
        io::ErrorKind::PermissionDenied => "; only root and the server's user may access it",
        _ => "",
    }
}

fn exit_of_store(error: &StoreError) -> Exit {
    match error {
        StoreError::Rejected(rejection) => exit_of_rejection(rejection),
        StoreError::Unauthorized => Exit::NoPermission,
        StoreError::Unavailable(_) => Exit::Unavailable,
        StoreError::NotLeader { .. }
        | StoreError::WrongGroup { .. }
        | StoreError::Overloaded
        | StoreError::NoSpace
        | StoreError::OutcomeUnknown
        | StoreError::OffloadUnavailable
        | StoreError::SourceUnavailable(_) => Exit::TemporaryFailure,
        StoreError::Limit(limit) if limit.is_temporary() => Exit::TemporaryFailure,
        StoreError::Limit(_) => Exit::CannotCreate,
        StoreError::Refused(_) => Exit::Data,
        StoreError::ContentUnavailable | StoreError::Internal(_) => Exit::Internal,
    }
}

fn exit_of_topology(rejection: topology::Rejection) -> Exit {
    use topology::Rejection as Refusal;
    match rejection {
        Refusal::NoSuchNode => Exit::NoHost,
        Refusal::NotFounded => Exit::Unavailable,
        Refusal::Founded => Exit::CannotCreate,
        Refusal::Busy | Refusal::NodeInUse | Refusal::FeatureLevel => Exit::TemporaryFailure,
        Refusal::Invalid
        | Refusal::OtherDisk
        | Refusal::NodeState
        | Refusal::KeptOut
        | Refusal::NoSuchGroup
        | Refusal::NoSuchReplica
        | Refusal::Occupied
        | Refusal::LastReplica
        | Refusal::NoSuchMove
        | Refusal::MoveDecided
        | Refusal::TokenExists
        | Refusal::NoSuchToken
        | Refusal::TooManyTokens
        | Refusal::BeyondIssuer
        | Refusal::TooManyIssued
        | Refusal::OtherSite
        | Refusal::NoSuchSite
        | Refusal::SiteExists
        | Refusal::RemoteNode
        | Refusal::NoSuchInvitation
        | Refusal::InvitationUsed
        | Refusal::NameTaken
        | Refusal::NameRefused
        | Refusal::NoChange => Exit::Data,
    }
}

fn exit_of_rejection(rejection: &Rejection) -> Exit {
    match rejection {
        Rejection::NoSuchAccount | Rejection::NoSuchAddress => Exit::NoUser,
        Rejection::Domain(DomainError::Missing) => Exit::NoHost,
        Rejection::Domain(
            DomainError::InUse | DomainError::IsAlias | DomainError::Suspended | DomainError::ForeignAliases,
        )
        | Rejection::Border(_)
        | Rejection::Forwarding(_)
        | Rejection::Members(_) => Exit::Data,
        Rejection::AccountExists
        | Rejection::AddressTaken
        | Rejection::MailboxExists
        | Rejection::SpecialUseTaken
        | Rejection::TooManyMailboxes
        | Rejection::TooManyKeywords
        | Rejection::UidsExhausted
        | Rejection::TooManyAnnotations
        | Rejection::TooManyGrants
        | Rejection::ScriptExists
        | Rejection::TooManyScripts
        | Rejection::TooManyAliases
        | Rejection::AppPassword(AppPasswordError::Exists | AppPasswordError::TooMany)
        | Rejection::ImpliedMessageLimit
        | Rejection::Domain(
            DomainError::Exists | DomainError::TooManyAccounts | DomainError::TooMuchAssigned,
        )
        | Rejection::OverQuota => Exit::CannotCreate,
        Rejection::AccountNotActive
        | Rejection::AccountState
        | Rejection::NoSuchMailbox
        | Rejection::NoSuchMessage
        | Rejection::MailboxHasChildren
        | Rejection::Inbox
        | Rejection::Name(_)
        | Rejection::RenameBelowItself
        | Rejection::TooManyMessages
        | Rejection::Secret
        | Rejection::UnusableAddress
        | Rejection::AppPassword(AppPasswordError::Missing)
        | Rejection::ContentLost
        | Rejection::AnnotationTooLarge
        | Rejection::NotPermitted
        | Rejection::VirtualMailbox
        | Rejection::MailboxHasMessages
        | Rejection::NoSuchScript
        | Rejection::ScriptActive
        | Rejection::ScriptTooLarge
        | Rejection::MessageTooLarge => Exit::Data,
        Rejection::OutcomeUnknown
        | Rejection::DecisionConflict
        | Rejection::OutgoingQueueFull
        | Rejection::ImapSieveQueueFull
        | Rejection::BeingRestored
        | Rejection::MessagesInTransfer
        | Rejection::TransferQueueFull
        | Rejection::SlotMoving
        | Rejection::WrongGroup
        | Rejection::SlotStep => Exit::TemporaryFailure,
    }
}

fn exit_of_connection(error: &RpcError) -> Exit {
    match error {
        RpcError::Address(_) => Exit::Usage,
        RpcError::Socket(source) if source.kind() == io::ErrorKind::PermissionDenied => Exit::NoPermission,
        RpcError::Socket(_) | RpcError::Grpc(_) => Exit::Unavailable,
        // A handshake may succeed on retry; unusable files need the operator.
        RpcError::Tls(source) if source.is_retryable() => Exit::Unavailable,
        RpcError::Tls(_) | RpcError::CertificateRejected(_) => Exit::Configuration,
    }
}

#[cfg(test)]
mod tests {
    use mailstore::{ReachedLimit, Refusal, SourceOutage};

    use super::*;

    #[test]
    fn missing_backup_destination_names_the_setting() {
        let error = CliError::Store(StoreError::Unavailable(Outage::NoBackups));
        assert_eq!(error.line(), "backups are not enabled: `backup.destination` is not set");
        assert_eq!(error.exit(), Exit::Unavailable);
        let error = CliError::Account {
            account: "ada@example.org".to_owned(),
            source: StoreError::Unavailable(Outage::NoBackups),
        };
        assert_eq!(error.line(), "ada@example.org: backups are not enabled: `backup.destination` is not set");
    }

    #[test]
    fn errors_map_to_exit_codes() {
        let cases = [
            (StoreError::Rejected(Rejection::NoSuchAccount), 67),
            (StoreError::Rejected(Rejection::NoSuchAddress), 67),
            (StoreError::Rejected(Rejection::AddressTaken), 73),
            (StoreError::Rejected(Rejection::MailboxExists), 73),
            (StoreError::Rejected(Rejection::NoSuchMailbox), 65),
            (StoreError::Rejected(Rejection::Secret), 65),
            (StoreError::Rejected(Rejection::OutcomeUnknown), 75),
            (Refusal::UntrustedScript.into(), 65),
            (ReachedLimit::SavedSearchDepth.into(), 73),
            (ReachedLimit::UploadBudget.into(), 75),
            (SourceOutage::Timeout.into(), 75),
            (StoreError::Unauthorized, 77),
            (StoreError::unavailable("no leader"), 69),
            (StoreError::NotLeader { hint: None }, 75),
            (StoreError::Overloaded, 75),
            (StoreError::OutcomeUnknown, 75),
            (StoreError::Internal("disk".into()), 70),
        ];
        for (error, expected) in cases {
            let error = CliError::from(error);
            assert_eq!(error.exit() as u8, expected, "{error}");
        }
        let refused = RpcError::Socket(io::ErrorKind::PermissionDenied.into());
        assert_eq!(CliError::from(refused).exit() as u8, 77);
        let absent = RpcError::Socket(io::ErrorKind::NotFound.into());
        assert_eq!(CliError::from(absent).exit() as u8, 69);
    }

    #[test]
    fn error_is_one_line_with_its_causes() {
        let absent = RpcError::Socket(io::Error::other("no\nsocket"));
        assert_eq!(
            CliError::from(absent).line(),
            "cannot connect to the administration service: socket: no socket"
        );
        let missing = CliError::Socket {
            path: "/srv/mail/admin.sock".into(),
            source: RpcError::Socket(io::Error::new(io::ErrorKind::NotFound, "no such file")),
        };
        let line = missing.line();
        let tried =
            "cannot connect to the administration service at /srv/mail/admin.sock: socket: no such file; ";
        assert!(line.starts_with(tried) && line.contains("--data-dir"), "{line}");
        let rejected = StoreError::from(Rejection::NoSuchAccount);
        assert_eq!(CliError::from(rejected).line(), "no such account");
    }
}
