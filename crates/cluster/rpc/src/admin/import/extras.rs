//! An account's subscriptions, scripts, annotations and rights. They are streamed in parts because together they may
//! exceed the gRPC message size limit.

use std::sync::Arc;

use bytes::Bytes;
use mailstore::error::DecodeError;
use mailstore::ports::{AccountExtras, AccountSelector, Import, ImportedAnnotation, ImportedGrant};
use mailstore::script::ScriptName;
use proto_convert::messages;

use crate::call::{CallError, Context, Streamed};
use crate::generated::admin::import_extras_request::Extra;
use crate::generated::admin::{self as proto, ImportExtrasRequest};
use crate::wire::Wire;

/// The client side: the first request names the account, and each further one carries a part.
pub(super) fn requests(account: AccountSelector, extras: AccountExtras) -> Streamed<ImportExtrasRequest> {
    let first = ImportExtrasRequest { account: account.to_wire(), extra: None };
    let parts = parts(extras.subscriptions, Extra::Subscription)
        .chain(parts(extras.scripts, Extra::Script))
        .chain(parts(extras.active_script, Extra::ActiveScript))
        .chain(parts(extras.annotations, Extra::Annotation))
        .chain(parts(extras.rights, Extra::Grant));
    Streamed::of(futures::stream::iter(std::iter::once(first).chain(parts)))
}

fn parts<T: Wire<P>, P>(
    values: impl IntoIterator<Item = T>,
    kind: fn(P) -> Extra,
) -> impl Iterator<Item = ImportExtrasRequest> {
    values
        .into_iter()
        .map(move |value| ImportExtrasRequest { account: None, extra: Some(kind(value.to_wire())) })
}

/// The server side.
pub(super) async fn receive(
    import: Arc<dyn Import>,
    _: Context,
    mut parts: Streamed<ImportExtrasRequest>,
) -> Result<proto::Done, CallError> {
    let first = parts.message().await?.unwrap_or_default();
    let account = AccountSelector::from_wire(first.account)?;
    let mut extras = AccountExtras::default();
    while let Some(part) = parts.message().await? {
        if let Some(extra) = part.extra {
            add(&mut extras, extra)?;
        }
    }
    import.import_extras(&account, extras).await?;
    Ok(proto::Done {})
}

fn add(extras: &mut AccountExtras, part: Extra) -> Result<(), DecodeError> {
    match part {
        Extra::Subscription(name) => extras.subscriptions.push(Wire::from_wire(name)?),
        Extra::Script(script) => extras.scripts.push(Wire::from_wire(script)?),
        Extra::ActiveScript(name) => extras.active_script = Some(Wire::from_wire(name)?),
        Extra::Annotation(annotation) => extras.annotations.push(Wire::from_wire(annotation)?),
        Extra::Grant(grant) => extras.rights.push(Wire::from_wire(grant)?),
    }
    Ok(())
}

messages! {
    (ScriptName, Bytes) [(name, content)] => ImportedScript { name, content };
    ImportedAnnotation => ImportedAnnotation { mailbox, entry, value };
    ImportedGrant => ImportedGrant { mailbox, to => address, rights, denied };
}
