//! ACLs and sharing notices.

use super::*;
use mailstore::limits::{ACCOUNT_GRANTS_MAX, GRANTS_MAX};
use mailstore::rights::{GrantChange, Grantee, Rights, SharingNotice};
use mailstore::sharing::Visitor;
use mailstore::transfer::{TransferCommand, TransferNumber};

const ADA: AccountId = AccountId([21; 16]);
const BOB: AccountId = AccountId([22; 16]);

fn to(account: AccountId) -> Grantee {
    by(account, &account.to_string())
}

fn by(account: AccountId, address: &str) -> Grantee {
    Grantee::Account { account, address: Address::parse(address).expect("an address") }
}

fn rights(letters: &str) -> Rights {
    Rights::parse(letters).expect("rights")
}

impl Fixture {
    /// Replaces a grantee's rights.
    fn grant(&mut self, mailbox: &str, to: Grantee, letters: &str) -> Result<Reply, Rejection> {
        self.mailbox_command(MailboxCommand::Grant(GrantChange {
            mailbox: name(mailbox),
            to,
            denied: false,
            removed: Rights::ALL,
            added: rights(letters),
        }))
    }

    fn rights(&self, user: AccountId, mailbox: &str) -> Option<Rights> {
        read::rights(&self.rows, &Visitor::unrestricted(user), &MailboxRef::Name(name(mailbox)))
            .expect("intact rows")
    }

    /// Returns the recipient and content of the next sharing notice, and acknowledges it.
    fn take_notice(&mut self) -> Option<(AccountId, bool)> {
        let notice = read::next_sharing_notice(&self.rows).expect("intact rows");
        assert_eq!(read::has_transfers(&self.rows).expect("intact rows"), notice.is_some());
        let SharingNotice { account, number, shares, .. } = notice?;
        let acknowledged = TransferCommand::SharingAcknowledged { account, number };
        for _ in 0..2 {
            assert_eq!(self.run(Command::Transfer(acknowledged.clone())), Ok(Reply::Done));
        }
        Some((account, shares))
    }
}

/// RFC 4314 §4: a new mailbox inherits its parent's rights; a renamed one keeps its own.
#[test]
fn rights_stay_with_their_mailbox() {
    let mut fixture = Fixture::new();
    fixture.create("Work").expect("created");
    fixture.grant("Work", to(ADA), "lrs").expect("granted");
    fixture.create("Work/a/b").expect("created");
    assert_eq!(fixture.rights(ADA, "Work/a/b"), Some(rights("lrs")));
    fixture.grant("Work", to(ADA), "l").expect("granted");
    assert_eq!(fixture.rights(ADA, "Work/a"), Some(rights("lrs")));
    fixture.rename("Work/a", "Play").expect("renamed");
    assert_eq!(fixture.rights(ADA, "Play/b"), Some(rights("lrs")));
    assert_eq!(fixture.rights(BOB, "Play/b"), Some(Rights::NONE));
    fixture.delete("Play/b").expect("deleted");
    assert_eq!(fixture.rights(ADA, "Play/b"), None);
    fixture.create("Other").expect("created");
    assert_eq!(fixture.rights(ADA, "Other"), Some(Rights::NONE));
}

#[test]
fn first_grant_and_last_revocation_notify_once() {
    let mut fixture = Fixture::new();
    fixture.create("a").expect("created");
    fixture.create("b").expect("created");
    fixture.grant("a", Grantee::Anyone, "lr").expect("granted");
    assert_eq!(fixture.take_notice(), None);
    fixture.grant("a", to(ADA), "lr").expect("granted");
    fixture.grant("b", to(ADA), "l").expect("granted");
    assert_eq!(fixture.take_notice(), Some((ADA, true)));
    assert_eq!(fixture.take_notice(), None);
    fixture.grant("a", to(ADA), "").expect("revoked");
    assert_eq!(fixture.take_notice(), None);
    fixture.delete("b").expect("deleted");
    assert_eq!(fixture.take_notice(), Some((ADA, false)));
    assert_eq!(fixture.take_notice(), None);
    // A revocation supersedes a notice that was never sent.
    fixture.grant("a", to(BOB), "l").expect("granted");
    fixture.grant("a", to(BOB), "").expect("revoked");
    assert_eq!(fixture.take_notice(), Some((BOB, false)));
    assert_eq!(fixture.take_notice(), None);
}

/// The ACL identifies grantees by address, so the former holder's entry could no longer be addressed.
#[test]
fn new_holder_of_address_replaces_stale_entry() {
    let mut fixture = Fixture::new();
    fixture.grant("INBOX", by(ADA, "one"), "lrs").expect("granted");
    assert_eq!(fixture.take_notice(), Some((ADA, true)));
    fixture.grant("INBOX", by(BOB, "two"), "lr").expect("granted");
    assert_eq!(fixture.take_notice(), Some((BOB, true)));
    fixture.grant("INBOX", by(BOB, "one"), "").expect("revoked");
    for account in [ADA, BOB] {
        assert_eq!(fixture.rights(account, "INBOX"), Some(Rights::NONE));
    }
    assert_eq!(fixture.take_notice(), Some((ADA, false)));
    assert_eq!(fixture.take_notice(), Some((BOB, false)));
    assert_eq!(fixture.take_notice(), None);
}

/// The new INBOX is shared like the old one (RFC 4314 §4: RENAME changes no rights).
#[test]
fn a_renamed_inbox_and_its_successor_have_the_same_rights() {
    let mut fixture = Fixture::new();
    fixture.grant("INBOX", to(ADA), "lr").expect("granted");
    assert_eq!(fixture.take_notice(), Some((ADA, true)));
    fixture.rename("INBOX", "Old").expect("renamed");
    for mailbox in ["INBOX", "Old"] {
        assert_eq!(fixture.rights(ADA, mailbox), Some(rights("lr")), "{mailbox}");
    }
    fixture.delete("Old").expect("deleted");
    assert_eq!(fixture.take_notice(), None);
}

/// The grantee's account may have lost its notice when a cluster is recovered from its last node.
#[test]
fn notices_are_resent_after_lost_changes() {
    let mut fixture = Fixture::new();
    fixture.grant("INBOX", to(ADA), "lr").expect("granted");
    assert_eq!(fixture.take_notice(), Some((ADA, true)));
    fixture.grant("INBOX", to(BOB), "lr").expect("granted");
    let before = read::next_sharing_notice(&fixture.rows).expect("intact rows");
    let renew = Command::Account(AccountCommand::RenewUidValidity);
    assert_eq!(fixture.run(renew), Ok(Reply::Done));
    let notice = read::next_sharing_notice(&fixture.rows).expect("intact rows");
    assert!(notice.map(|notice| notice.number) > before.map(|notice| notice.number));
    assert_eq!(fixture.take_notice(), Some((ADA, true)));
    assert_eq!(fixture.take_notice(), Some((BOB, true)));
    assert_eq!(fixture.take_notice(), None);
}

#[test]
fn removed_account_shares_nothing() {
    let mut fixture = Fixture::new();
    let run = |fixture: &mut Fixture, command| fixture.run(Command::Account(command));
    fixture.grant("INBOX", to(ADA), "lr").expect("granted");
    assert_eq!(fixture.take_notice(), Some((ADA, true)));
    run(&mut fixture, AccountCommand::Remove { purge_after: START }).expect("accepted");
    assert_eq!(fixture.rights(ADA, "INBOX"), None);
    let access = read::access(&fixture.rows, &Visitor::unrestricted(ADA), None).expect("intact rows");
    assert_eq!(access, Err(Rejection::NoSuchAccount));
    let refused = Err(Rejection::AccountState);
    assert_eq!(run(&mut fixture, AccountCommand::Purge), refused, "a notice is still pending");
    assert_eq!(fixture.take_notice(), Some((ADA, false)));
    run(&mut fixture, AccountCommand::Restore).expect("accepted");
    assert_eq!(fixture.take_notice(), Some((ADA, true)));
    assert_eq!(fixture.rights(ADA, "INBOX"), Some(rights("lr")));
    run(&mut fixture, AccountCommand::Remove { purge_after: START }).expect("accepted");
    assert_eq!(fixture.take_notice(), Some((ADA, false)));
    assert_eq!(run(&mut fixture, AccountCommand::Purge), Ok(Reply::Done));
    assert!(fixture.rows.is_empty());
}

#[test]
fn deleted_grantee_is_removed_from_all_acls() {
    let mut fixture = Fixture::new();
    for account in [ADA, BOB] {
        fixture.grant("INBOX", to(account), "lr").expect("granted");
        fixture.grant("Sent", to(account), "l").expect("granted");
    }
    let forget = TransferCommand::RemoveGrantee(ADA);
    for _ in 0..2 {
        assert_eq!(fixture.run(Command::Transfer(forget.clone())), Ok(Reply::Done));
    }
    assert_eq!(fixture.rights(ADA, "INBOX"), Some(Rights::NONE));
    assert_eq!(fixture.rights(ADA, "Sent"), Some(Rights::NONE));
    assert_eq!(fixture.rights(BOB, "Sent"), Some(rights("l")));
    assert_eq!(fixture.take_notice(), Some((BOB, true)));
    assert_eq!(fixture.take_notice(), None);
}

/// Rights that the account would refuse are not reported, and no mailbox can be deleted while its owner is locked out.
#[test]
fn suspended_account_allows_only_reading_and_adding() {
    let mut fixture = Fixture::new();
    fixture.grant("INBOX", to(ADA), "lrswipkxtea").expect("granted");
    let suspend = AccountCommand::SetSuspended(true);
    assert_eq!(fixture.run(Command::Account(suspend)), Ok(Reply::Done));
    assert_eq!(fixture.rights(ADA, "INBOX"), Some(rights("lripka")));
}

/// A user who deletes a mailbox has no rights in it when they retry.
#[test]
fn applied_request_is_recorded() {
    let mut fixture = Fixture::new();
    let request = |sequence| RequestId { session: SessionId([1; 16]), sequence, created: START };
    let delete = MailboxCommand::Delete { name: name("Sent") };
    let mut entry = fixture.entry(Command::Mailbox(delete));
    entry.request = Some(request(7));
    assert_eq!(fixture.apply(&entry).reply, Ok(Reply::Done));
    for (sequence, known) in [(7, true), (8, false), (23, false)] {
        let recorded = read::recorded(&fixture.rows, &request(sequence));
        assert_eq!(recorded, Ok(known.then_some(Ok(Reply::Done))), "{sequence}");
    }
}

#[test]
fn notices_apply_in_number_order() {
    let mut fixture = Fixture::new();
    let mut record = |number, shares| {
        let notice = SharingNotice { account: ADA, number: TransferNumber(number), shares, member_of: None };
        let record = TransferCommand::RecordSharing(notice);
        assert_eq!(fixture.run(Command::Transfer(record)), Ok(Reply::Done));
        read::mailbox_tree(&fixture.rows).expect("intact rows").sharers
    };
    assert_eq!(record(5, true), [ADA]);
    assert_eq!(record(3, false), [ADA], "the notice is stale");
    assert_eq!(record(7, false), []);
    assert_eq!(record(8, true), [ADA]);
}

/// New mailboxes inherit their parent's ACL, so the total could otherwise grow very large.
#[test]
fn acl_entries_per_account_are_bounded() {
    let mut fixture = Fixture::new();
    fixture.create("a").expect("created");
    for number in 0..GRANTS_MAX as u128 {
        let account = AccountId((number + 1).to_be_bytes());
        fixture.grant("a", to(account), "l").expect("granted");
    }
    let most = ACCOUNT_GRANTS_MAX as usize / GRANTS_MAX;
    for number in 1..most {
        fixture.create(&format!("a/{number}")).expect("created");
    }
    let refused = Err(Rejection::TooManyGrants);
    assert_eq!(fixture.create("a/more").map(drop), refused.clone());
    assert_eq!(fixture.grant("INBOX", to(ADA), "l").map(drop), refused);
    fixture.create("b").expect("it inherits no ACL");
    fixture.delete("a/1").expect("deleted");
    fixture.create("a/more").expect("below the limit again");
}

#[test]
fn acl_entries_per_mailbox_are_bounded() {
    let mut fixture = Fixture::new();
    for number in 0..GRANTS_MAX as u128 {
        let account = AccountId((number + 1).to_be_bytes());
        fixture.grant("INBOX", to(account), "l").expect("granted");
    }
    assert_eq!(fixture.grant("INBOX", to(ADA), "l"), Err(Rejection::TooManyGrants));
    assert_eq!(fixture.grant("Nowhere", to(ADA), "l"), Err(Rejection::NoSuchMailbox));
}

#[test]
fn only_old_entries_drop_the_grant_of_a_former_holder() {
    for (keeps_former_holders, left) in [(false, ""), (true, "lr")] {
        let mut fixture = Fixture::new();
        fixture.policy = Some(mailstore::policy::EntryPolicy { keeps_former_holders, ..Default::default() });
        fixture.grant("INBOX", by(ADA, "ada"), "lr").expect("granted");
        fixture.grant("INBOX", by(BOB, "ada"), "l").expect("granted");
        assert_eq!(fixture.rights(ADA, "INBOX"), Some(rights(left)));
        assert_eq!(fixture.rights(BOB, "INBOX"), Some(rights("l")));
    }
}

#[test]
fn unsubscriptions_last_as_long_as_the_membership() {
    let mut fixture = Fixture::new();
    let mailbox = mailstore::ids::MailboxId(7);
    let unsubscribe =
        mailstore::members::MembersCommand::Subscribe { account: ADA, mailbox, subscribed: false };
    let unsubscribe = Command::Account(AccountCommand::Members(unsubscribe));
    let notice = |number, member_of: Option<&str>| {
        let member_of = member_of.and_then(Address::parse);
        let notice = SharingNotice { account: ADA, number: TransferNumber(number), shares: true, member_of };
        Command::Transfer(TransferCommand::RecordSharing(notice))
    };
    let steps = [
        (notice(1, None), true, 0),
        (unsubscribe.clone(), false, 0),
        (notice(2, Some("ada")), true, 0),
        (unsubscribe.clone(), true, 1),
        (unsubscribe, true, 1),
        (notice(3, Some("renamed")), true, 1),
        (notice(4, None), true, 0),
    ];
    for (step, (command, is_accepted, count)) in steps.into_iter().enumerate() {
        assert_eq!(fixture.run(command).is_ok(), is_accepted, "step {step}");
        assert_eq!(
            read::mailbox_tree(&fixture.rows).expect("intact rows").unsubscribed.len(),
            count,
            "step {step}"
        );
    }
}
