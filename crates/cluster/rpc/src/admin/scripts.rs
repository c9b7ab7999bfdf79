//! The calls for Sieve scripts and the outgoing mail queue.

use bytes::Bytes;
use mailstore::StoreError;
use mailstore::error::DecodeError;
use mailstore::outgoing::{OutgoingNumber, QueueFilter, QueueRemoval, QueuedMail};
use mailstore::ports::{AccountSelector, BoxStream, ScriptAdministration, ScriptDiagnostic};
use mailstore::script::{Script, ScriptFailure, ScriptList, ScriptName};

use super::AdminClient;
use crate::call::{Items, calls};
use crate::generated::admin as proto;
use crate::wire::{Wire, messages, wrappers};

calls! {
    impl ScriptAdministration for AdminClient, served by routes from PerActor;

    fn script_list(account: &AccountSelector) -> ScriptList
        = admin::SCRIPT_LIST(account) for Admin via calls;
    fn script_get(account: &AccountSelector, name: &ScriptName) -> Bytes
        = admin::SCRIPT_GET(ScriptGetRequest { account, name }) for Admin via calls;
    fn script_put(account: &AccountSelector, script: Script) -> Vec<ScriptDiagnostic>
        = admin::SCRIPT_PUT((account, script)) for Admin via calls;
    fn script_activate(account: &AccountSelector, name: Option<ScriptName>) -> ()
        = admin::SCRIPT_ACTIVATE(ScriptActivateRequest { account, name }) for Admin via calls;
    fn script_delete(account: &AccountSelector, name: ScriptName) -> ()
        = admin::SCRIPT_DELETE(ScriptDeleteRequest { account, name }) for Admin via calls;

    fn queue_list(account: Option<&AccountSelector>, filter: QueueFilter)
        -> BoxStream<Result<QueuedMail, StoreError>> as Items
        = admin::QUEUE_LIST((account, filter)) for Admin via calls;
    fn queue_retry(account: &AccountSelector, number: OutgoingNumber) -> ()
        = admin::QUEUE_RETRY(QueueRetryRequest { account, number }) for Admin via calls;
    fn queue_remove(account: &AccountSelector, number: OutgoingNumber, removal: QueueRemoval) -> ()
        = admin::QUEUE_REMOVE((account, number, removal)) for Admin via calls;
}

messages! {
    (AccountSelector, Script) [(account, Script { name, content })] => ScriptPutRequest { account, name, content };
    ScriptDiagnostic => ScriptFlaw { line, column, message };
    ScriptFailure => ScriptFailure { time, line, cause };
    (Option<AccountSelector>, QueueFilter) [(account, QueueFilter { number, domain })]
        => QueueListRequest { account, number, domain };
    (AccountSelector, OutgoingNumber, QueueRemoval) [(account, number, QueueRemoval { report, discard })]
        => QueueRemoveRequest { account, number, report, discard };
    QueuedMail => QueuedMail {
        account, address, number, sender, recipients, created, attempts, due, last_result => answer,
    };
}

wrappers! {
    ScriptGetResponse { content: Bytes };
    ScriptPutResponse { flaws: Vec<proto::ScriptFlaw> };
}

impl Wire<proto::ScriptListResponse> for ScriptList {
    fn into_wire(self) -> proto::ScriptListResponse {
        let scripts = self.sizes.iter().map(|(name, size)| proto::Script {
            name: name.to_string(),
            size_bytes: *size,
            active: self.active.as_ref() == Some(name),
            failure: self.failures.get(name).cloned().into_wire(),
        });
        proto::ScriptListResponse {
            scripts: scripts.collect(),
        }
    }

    fn from_wire(wire: proto::ScriptListResponse) -> Result<Self, DecodeError> {
        let mut list = Self::default();
        for script in wire.scripts {
            let name = ScriptName::from_wire(script.name)?;
            if script.active {
                list.active = Some(name.clone());
            }
            if let Some(failure) = script.failure {
                list.failures.insert(name.clone(), Wire::from_wire(failure)?);
            }
            list.sizes.insert(name, script.size_bytes);
        }
        Ok(list)
    }
}
