//! Sieve scripts.

use bytes::Bytes;
use mailstore::ports::{Caller, ScriptAdministration, ScriptDiagnostic, Scripts};
use mailstore::script::{Script, ScriptCommand, ScriptName};
use mailstore::{Rejection, StoreError};

use crate::filtering::world_of;
use crate::support::{DEMO, PASSWORD, by_address, world};

#[tokio::test(start_paused = true)]
async fn only_owner_accesses_scripts() {
    let (world, mut session) = world().await;
    let (router, caller) = (session.router.clone(), session.caller.clone());
    let name = ScriptName::parse("main").expect("a name");
    assert_eq!(router.script(&caller, &name).await, Err(Rejection::NoSuchScript.into()));
    let content = Bytes::from_static(b"keep;");
    let put = ScriptCommand::Put { name: name.clone(), content: content.clone(), replace: false };
    for command in [put, ScriptCommand::Activate(Some(name.clone()))] {
        let request = session.request();
        // The first reply was lost.
        for _ in 0..2 {
            let changed = router.change_scripts(&caller, request, command.clone()).await;
            assert_eq!(changed, Ok(()));
        }
    }
    let list = router.scripts(&caller).await.expect("a list");
    assert_eq!((list.sizes.get(&name), list.active), (Some(&5), Some(name.clone())));
    assert_eq!(router.script(&caller, &name).await, Ok(content));

    world.add_account("other@example.org", PASSWORD).await.expect("an account");
    let other = world.session("other@example.org", PASSWORD).await;
    let mut other = other.expect("a login");
    let stranger = Caller { owner: caller.owner, ..other.caller.clone() };
    let refused = StoreError::Unauthorized;
    assert_eq!(router.scripts(&stranger).await, Err(refused.clone()));
    assert_eq!(router.script(&stranger, &name).await, Err(refused.clone()));
    let deactivate = ScriptCommand::Activate(None);
    let changed = router.change_scripts(&stranger, other.request(), deactivate).await;
    assert_eq!(changed, Err(refused));
}

#[tokio::test(start_paused = true)]
async fn administrators_cannot_store_invalid_script() {
    let (world, _session) = world_of(&[]).await;
    let (router, account) = (world.router(), by_address(DEMO));
    let name = ScriptName::parse("main").expect("a name");
    let script = |content| Script { name: name.clone(), content: Bytes::from_static(content) };
    for (content, line) in [(&b"keep;\nkept;"[..], 2), (&b""[..], 1)] {
        let diagnostics = router.script_put(&account, script(content)).await.expect("checked");
        let positions: Vec<_> =
            diagnostics.iter().map(|ScriptDiagnostic { line, column, .. }| (*line, *column)).collect();
        assert_eq!(positions, [(line, 1)]);
    }
    let missing = router.script_get(&account, &name).await;
    assert_eq!(missing, Err(Rejection::NoSuchScript.into()));
    assert_eq!(router.script_put(&account, script(b"keep;")).await, Ok(Vec::new()));
    let active = Some(name.clone());
    assert_eq!(router.script_activate(&account, active.clone()).await, Ok(()));
    assert_eq!(router.script_get(&account, &name).await, Ok(Bytes::from_static(b"keep;")));
    assert_eq!(router.script_list(&account).await.map(|list| list.active), Ok(active));
    let refused = Err(Rejection::ScriptActive.into());
    assert_eq!(router.script_delete(&account, name.clone()).await, refused);
    assert_eq!(router.script_activate(&account, None).await, Ok(()));
    assert_eq!(router.script_delete(&account, name).await, Ok(()));
}
