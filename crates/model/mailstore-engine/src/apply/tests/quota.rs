//! Mail for accounts that are nearly full.

use super::*;

impl Fixture {
    /// Delivers a message of this size to INBOX, with the other effects of `delivery`.
    fn deliver_sized(&mut self, size: u32, delivery: NewDelivery) -> Result<Reply, Rejection> {
        let copy =
            DeliveredCopy { mailbox: name("INBOX"), message: message(size, flags(&[], &[])), create: true };
        self.run(Command::Message(MessageCommand::Deliver(NewDelivery { copies: vec![copy], ..delivery })))
    }
}

#[test]
fn owner_is_warned_once_per_level_crossing() {
    let mut fixture = Fixture::new();
    let due = |fixture: &Fixture| read::quota_warning(&fixture.rows, &[80, 95]).expect("intact rows");
    let mut warned = 0;
    let mut warn = |fixture: &mut Fixture, percent| {
        let warning = NewDelivery { quota_warning: Some(percent), ..NewDelivery::default() };
        for _ in 0..2 {
            assert_eq!(fixture.deliver_sized(1, warning.clone()), Ok(Reply::Done));
        }
        warned += 1;
        assert_eq!(due(fixture), None);
        warned
    };
    fixture.fill("INBOX", 39);
    assert_eq!(due(&fixture), None);
    fixture.fill("INBOX", 1);
    assert_eq!(due(&fixture), Some(80));
    warn(&mut fixture, 80);
    let deleted = flags(&[SystemFlag::Deleted], &[]);
    fixture.store("INBOX", &[39, 40], FlagOperation::Add, deleted.clone());
    fixture.expunge("INBOX");
    fixture.fill("INBOX", 2);
    assert_eq!(due(&fixture), None, "usage changed only slightly");
    fixture.fill("INBOX", 9);
    assert_eq!(due(&fixture), Some(100));
    // The warning exceeds the quota.
    let warnings = warn(&mut fixture, 100);
    assert_eq!(fixture.find("INBOX").expect("INBOX").messages, 49 + warnings);
    let some: Vec<u32> = (1..=12).collect();
    fixture.store("INBOX", &some, FlagOperation::Add, deleted);
    fixture.expunge("INBOX");
    assert_eq!(due(&fixture), None);
    fixture.fill("INBOX", 1);
    assert_eq!(due(&fixture), Some(80));
}

#[test]
fn grace_lets_last_message_exceed_quota() {
    let mut fixture = Fixture::new();
    let grace = |grace_bytes| NewDelivery { grace_bytes, ..NewDelivery::default() };
    let refused = Err(Rejection::OverQuota);
    assert_eq!(fixture.deliver_sized(9_999, grace(0)), Ok(Reply::Done));
    assert_eq!(fixture.deliver_sized(2, grace(0)), refused);
    assert_eq!(fixture.deliver_sized(1_002, grace(1_000)), refused);
    assert_eq!(fixture.deliver_sized(1_001, grace(1_000)), Ok(Reply::Done));
    assert_eq!(fixture.deliver_sized(1, grace(1_000)), refused);
}

#[test]
fn server_notices_bypass_quota() {
    let mut fixture = Fixture::new();
    let notice = |beyond_quota| NewDelivery { beyond_quota, ..NewDelivery::default() };
    fixture.fill("INBOX", 50);
    assert_eq!(fixture.deliver_sized(1, notice(false)), Err(Rejection::OverQuota));
    assert_eq!(fixture.deliver_sized(1, notice(true)), Ok(Reply::Done));
}

impl Fixture {
    fn copy_with_allowance(&mut self, values: &[u32], to: &str, bytes: u64) -> Result<Copied, Rejection> {
        self.transfer(MessageCommand::Copy {
            mailbox: self.id("INBOX"),
            uids: uids(values),
            target: name(to),
            trash_allowance: QuotaUsage { storage_bytes: bytes, messages: 100 },
            requires_all: false,
        })
    }

    /// Returns an account with a mailbox `Bin` for `\Trash`, and ten messages of 1,000 bytes under this quota.
    fn full(storage_bytes: u64) -> Self {
        let mut fixture = Self::new();
        let bin = MailboxCommand::Create { name: name("Bin"), special_use: SpecialUse::TRASH };
        fixture.mailbox_command(bin).expect("a new name");
        let messages = vec![message(1_000, flags(&[], &[])); 10];
        fixture.append("INBOX", messages).expect("within the quota");
        let limits = QuotaLimits { storage_bytes: Some(storage_bytes), messages: Some(10), mailboxes: None };
        let changed = fixture.run(Command::Account(AccountCommand::SetLimits(limits)));
        assert_eq!(changed, Ok(Reply::Done));
        fixture
    }
}

#[test]
fn full_account_deletes_by_copy_to_trash() {
    // At the quota, and far over it as after an import.
    for quota in [10_000, 100] {
        let mut fixture = Fixture::full(quota);
        let refused = Err(Rejection::OverQuota);
        assert_eq!(fixture.copy("INBOX", &[1], "Bin"), refused, "an entry without allowance");
        assert_eq!(fixture.copy_with_allowance(&[1], "Sent", 2_000), refused);
        for pair in [[1, 2], [3, 4], [5, 6]] {
            fixture.copy_with_allowance(&pair, "Bin", 2_000).expect("within the allowance");
            assert_eq!(fixture.copy_with_allowance(&[10], "Bin", 2_000), refused);
            fixture.store("INBOX", &pair, FlagOperation::Add, flags(&[SystemFlag::Deleted], &[]));
            fixture.expunge("INBOX");
        }
        assert_eq!(fixture.usage(), (10, 10_000));
    }
}

#[test]
fn emptying_trash_without_deleting_does_not_renew_the_allowance() {
    let mut fixture = Fixture::full(10_000);
    fixture.copy_with_allowance(&[1, 2], "Bin", 2_000).expect("within the allowance");
    fixture.r#move("Bin", &[1, 2], "Sent");
    fixture.create("Deleted Items").expect("a new name");
    for target in ["Bin", "Deleted Items"] {
        let copied = fixture.copy_with_allowance(&[3], target, 2_000);
        assert_eq!(copied, Err(Rejection::OverQuota));
    }
    fixture.delete("Sent").expect("deleted");
    let copied = fixture.copy_with_allowance(&[3], "Deleted Items", 2_000);
    assert_eq!(copied.map(|copied| copied.uids), Ok(uids(&[1])));
}

#[test]
fn trash_allowance_at_most_doubles_an_account() {
    let mut fixture = Fixture::full(10_000);
    let all: Vec<u32> = (1..=10).collect();
    fixture.copy_with_allowance(&all, "Bin", u64::MAX).expect("one copy of everything");
    let more = fixture.copy_with_allowance(&[1], "Bin", u64::MAX);
    assert_eq!((more, fixture.usage()), (Err(Rejection::OverQuota), (20, 20_000)));
}
