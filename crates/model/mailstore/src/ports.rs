//! The ports: the traits that protocol roles call. A storage node implements them in process, and the gRPC client of
//! the `rpc` crate implements them over the network. Callers cannot tell the two apart.

pub mod admin;
pub mod backup;
pub mod content;
mod declare;
mod delivery;
pub mod emails;
pub mod export;
mod external_credential;
pub mod forwarding;
pub mod import;
pub mod mail;
pub mod node;
pub mod offload;
pub mod script_admin;
pub mod scripts;
mod session;
pub mod support;
pub mod tenants;

pub use admin::{
    AccountAdd, AccountSelector, Administration, GroupStatus, LeaderStatus, NodeStatus, SecretChange,
    SessionInfo, StartedTransfer, TextIndexStatus, TransferRequest,
};
pub use content::{BlobUpload, Packer, Piece, StoredBlob, push_content, store_content};
pub use delivery::{
    Acceptance, BackendDelivery, BackendMail, Delivery, DeliveryContent, DeliveryEnvelope, DeliveryOutcome,
    DeliveryUpload, MessageKey, MtaDirectory, Overlap, Recipient, RecipientRefusal,
};
pub use emails::Emails;
pub use export::{Export, ExportItem, ExportQuery, ExportedMessage, ExportedQueueEntry};
pub use external_credential::{AccessTokenFault, ClientCertificate};
pub use forwarding::ForwardingAdministration;
pub use import::{AccountExtras, Import, ImportedAnnotation, ImportedGrant, MessageWithContent, in_batches};
pub use mail::{BoxStream, Mail};
pub use node::{NodeAdmin, NodeDelivery, NodeLogin, SecretOwner, StorageNode};
pub use script_admin::{NodeScriptAdmin, QueueScope, ScriptAdministration, ScriptDiagnostic};
pub use scripts::Scripts;
pub use session::{
    Authentication, ChannelBinding, Login, LoginFailure, LoginLimit, LoginRequest, SaslExchange, SaslOutcome,
    SessionNotice, SessionSubscription,
};
pub use support::{
    AccountScope, DownloadRecords, NodeSupport, PasswordResets, SourceLogins, SupportAdministration,
};
pub use tenants::{
    AccountLists, AccountPage, AclChange, AclEntry, NodeTenants, SharedAccountAdd, TenantAdministration,
};

use bytes::Bytes;

use crate::ids::{AccountId, SessionId};

/// Who makes a call and whose mail it concerns. The storage node verifies this credential, whichever process relays it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Caller {
    /// The authenticated account.
    pub actor: AccountId,
    /// The account that owns the mail. Calls are routed to its group, which authorises the actor.
    pub owner: AccountId,
    /// The session.
    pub session: SessionId,
    /// The signed token that login returned; renewed through session notices.
    pub token: Bytes,
    /// The name of the calling process: the proxy that handled the login or, for a call over the network, the name in
    /// the verified peer certificate. The token is valid for one process only.
    pub presenter: std::sync::Arc<str>,
    /// What the client calls itself, for the history. It is not verified.
    pub program: Option<std::sync::Arc<String>>,
}
