//! The calls for Sieve scripts and the outgoing mail queue.

use mailstore::error::DecodeError;
use mailstore::script::ScriptFailure;
use proto_convert::messages;

use crate::call::{Items, admin_service};
use crate::generated::admin as proto;
use crate::wire::{Wire, wrappers};

mailstore::script_calls!(admin_service {
    via calls;

    script_list(account) = admin::SCRIPT_LIST(account);
    script_get(account, name) = admin::SCRIPT_GET(ScriptGetRequest { account, name });
    script_put(account, script) = admin::SCRIPT_PUT((account, script));
    script_activate(account, name) = admin::SCRIPT_ACTIVATE(ScriptActivateRequest { account, name });
    script_delete(account, name) = admin::SCRIPT_DELETE(ScriptDeleteRequest { account, name });
    queue_list(account, filter) as Items = admin::QUEUE_LIST((account, filter));
    queue_retry(account, number) = admin::QUEUE_RETRY(QueueRetryRequest { account, number });
    queue_remove(account, number, removal) = admin::QUEUE_REMOVE((account, number, removal));
});

messages! {
    (AccountSelector, Script) [(account, Script { name, content })] => ScriptPutRequest { account, name, content };
    ScriptDiagnostic => ScriptFlaw { line, column, message };
    ScriptFailure => ScriptFailure { time, line, cause };
    (Option<AccountSelector>, QueueFilter) [(account, QueueFilter { number, domain })]
        => QueueListRequest { account, number, domain };
    (AccountSelector, OutgoingNumber, QueueRemoval) [(account, number, QueueRemoval { report, discard })]
        => QueueRemoveRequest { account, number, report, discard };
    QueuedMail => QueuedMail {
        account, address, number, sender, recipients, created, attempts, due, last_result => answer, is_scheduled,
        is_own,
    };
}

wrappers! {
    ScriptGetResponse { content: Bytes };
    ScriptPutResponse { flaws: Vec<proto::ScriptFlaw> };
}

impl Wire<proto::ScriptListResponse> for ScriptList {
    fn to_wire(&self) -> proto::ScriptListResponse {
        let scripts = self.sizes.iter().map(|(name, size)| proto::Script {
            name: name.to_string(),
            size_bytes: *size,
            active: self.active.as_ref() == Some(name),
            failure: self.failures.get(name).map(Wire::to_wire),
        });
        proto::ScriptListResponse { scripts: scripts.collect() }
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
