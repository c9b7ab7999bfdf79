//! The calls of a session that has ended while its proxy does not know: they overtake its registration with the next leader.

use std::time::Duration;

use mailstore::command::{Command, MailboxCommand};
use mailstore::ids::NodeId;
use mailstore::login::{AppPasswordName, Protocols};
use mailstore::ports::{Administration, Caller, Mail};
use mailstore::{GroupId, StoreError};
use rpc::GroupControl;
use simulation::{Session, World};

use crate::login::set_password;
use crate::sharing_fixture::{ADA, TwoUsers};
use crate::slots_fixture::until;
use crate::support::{DEMO, PASSWORD, by_address, leader_of, name};
use crate::tokens::three_nodes;

const REFUSED: Option<StoreError> = Some(StoreError::Unauthorized);

#[derive(Clone, Copy, PartialEq, Debug)]
enum Cause {
    Kick,
    KickOfOne,
    Suspension,
    NewPassword,
    RemovedAppPassword,
    RemovedAccount,
}

const REPLICATED: [Cause; 5] =
    [Cause::Kick, Cause::Suspension, Cause::NewPassword, Cause::RemovedAppPassword, Cause::RemovedAccount];

fn phone() -> AppPasswordName {
    AppPasswordName::parse("phone").expect("a name")
}

async fn log_in_phone(world: &World) -> Session {
    let (router, demo) = (world.router(), by_address(DEMO));
    let password = router.app_password_add(&demo, phone(), Protocols::ALL).await;
    let session = world.session(DEMO, &password.expect("an app password")).await;
    session.expect("a login")
}

async fn end(world: &World, session: &Session, cause: Cause) {
    let (router, demo) = (world.router(), by_address(DEMO));
    let ended = match cause {
        Cause::Kick | Cause::KickOfOne => {
            let only = (cause == Cause::KickOfOne).then_some(session.caller.session);
            assert_eq!(router.session_kick(&demo, only).await, Ok(0));
            Ok(())
        }
        Cause::Suspension => router.account_suspend(&demo, true).await,
        Cause::NewPassword => {
            set_password(&router, "another").await;
            Ok(())
        }
        Cause::RemovedAppPassword => router.app_password_remove(&demo, &phone()).await,
        Cause::RemovedAccount => router.account_remove(&demo, None).await.map(drop),
    };
    ended.expect("ended");
}

/// Returns a session that no node has registered, and that is still served.
async fn between_two_leaders() -> (World, Session) {
    let mut world = three_nodes().await;
    world.add_account(DEMO, PASSWORD).await.expect("an account");
    let mut session = log_in_phone(&world).await;
    let leader = leader_of(&world, GroupId(1)).expect("a leader");
    world.kill(&leader).await;
    world.boot(&leader).await.expect("the node restarts");
    assert_eq!(read_and_write(&mut session).await, [None, None]);
    (world, session)
}

async fn read_and_write(session: &mut Session) -> [Option<StoreError>; 2] {
    let request = session.request();
    let create = Command::Mailbox(MailboxCommand::Create {
        name: name(&format!("{}-{}", request.session, request.sequence)),
        special_use: Default::default(),
    });
    [
        session.router.mailbox_tree(&session.caller, None).await.err(),
        session.router.submit(&session.caller, request, create, Vec::new()).await.err(),
    ]
}

#[tokio::test(start_paused = true)]
async fn neither_this_leader_nor_the_next_serves_it() {
    for cause in REPLICATED.into_iter().chain([Cause::KickOfOne]) {
        let (mut world, mut session) = between_two_leaders().await;
        end(&world, &session, cause).await;
        assert_eq!(read_and_write(&mut session).await, [REFUSED; 2], "{cause:?}");
        let leader = leader_of(&world, GroupId(1)).expect("a leader");
        world.kill(&leader).await;
        assert_eq!(read_and_write(&mut session).await, [REFUSED; 2], "{cause:?}");
    }
}

/// Regression: only the memory of the replicas knew that older tokens had ended.
#[tokio::test(start_paused = true)]
async fn restarted_nodes_do_not_serve_it() {
    for cause in REPLICATED {
        let (mut world, mut session) = between_two_leaders().await;
        end(&world, &session, cause).await;
        // Every replica applies the entry, so that none replays it.
        tokio::time::sleep(Duration::from_secs(2)).await;
        for name in &world.names().to_vec() {
            world.kill(name).await;
        }
        world.boot_all().await.expect("the nodes boot");
        assert_eq!(read_and_write(&mut session).await, [REFUSED; 2], "{cause:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn other_sessions_outlast_a_removed_app_password() {
    let (mut world, phone) = between_two_leaders().await;
    let mut laptop = world.session(DEMO, PASSWORD).await.expect("a login");
    end(&world, &phone, Cause::RemovedAppPassword).await;
    let leader = leader_of(&world, GroupId(1)).expect("a leader");
    world.kill(&leader).await;
    assert_eq!(read_and_write(&mut laptop).await, [None, None]);
}

async fn lead(world: &World, group: GroupId, node: NodeId) {
    until("the node leads", async || {
        let leader = &world.running(&leader_of(world, group)?)?.replicas;
        let placement = leader.placement();
        let replica = placement.groups[&group].on(node).expect("a replica");
        leader.transfer_leader(group, replica.0).await.ok()?;
        (placement.this == node).then_some(())
    })
    .await;
}

/// The visitor's group is led by the owner's node, and then by another.
#[tokio::test(start_paused = true)]
async fn shared_mailboxes_close_too() {
    for second_leader in [1, 2] {
        let mut users = TwoUsers::new(1).await;
        users.grant("Work", "lr").await;
        lead(&users.world, GroupId(1), NodeId(1)).await;
        lead(&users.world, GroupId(2), NodeId(second_leader)).await;
        let (world, router, bob) = (&users.world, users.world.router(), by_address(&users.user));
        let owner = world.session(ADA, PASSWORD).await.expect("a login").caller.owner;
        let visit = async |password: &str| {
            let session = world.session(&users.user, password).await.expect("a login");
            let caller = Caller { owner, ..session.caller };
            assert_eq!(router.quota(&caller).await.err(), None, "{second_leader}");
            caller
        };
        let clock = &world.machine("node-1").environment;
        clock.set_clock_forward(Duration::from_secs(2));
        // The node's steady clock follows slowly.
        tokio::time::sleep(Duration::from_mins(1)).await;
        let kicked = visit(PASSWORD).await;
        router.session_kick(&bob, None).await.expect("kicked");
        assert_eq!(router.quota(&kicked).await.err(), REFUSED, "{second_leader}");
        // Regression: a login just after the kick, by a slower clock, counted as kicked.
        let alone = visit(PASSWORD).await;
        router.session_kick(&bob, Some(alone.session)).await.expect("kicked");
        assert_eq!(router.quota(&alone).await.err(), REFUSED, "{second_leader}");
        // The owner's leader still remembers the account as it was without this password.
        let password = router.app_password_add(&bob, phone(), Protocols::ALL).await;
        let revoked = visit(&password.expect("an app password")).await;
        router.app_password_remove(&bob, &phone()).await.expect("removed");
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(router.quota(&revoked).await.err(), REFUSED, "{second_leader}");
    }
}
