//! Scripts, rights and subscriptions.

use mailstore::script::Script;

use super::*;
use crate::Part;
use crate::extras::Coverage;

const SCRIPT: &str = "old/.dovecot.sieve";

impl Fixture {
    async fn scripts(&self) -> usize {
        self.account.storage.script_list(&self.account.selector).await.expect("a list").sizes.len()
    }

    /// Imports the rights of anyone in INBOX from a source with these findings. Returns the new findings and the rights here.
    async fn import_rights(&self, letters: &str, findings: &[Finding]) -> (Vec<String>, String) {
        let grant = ImportedGrant {
            mailbox: MailboxName::inbox(),
            to: None,
            rights: Rights::parse(letters).expect("rights"),
            denied: Rights::NONE,
        };
        let extras = AccountExtras {
            rights: (!letters.is_empty()).then_some(grant).into_iter().collect(),
            ..AccountExtras::default()
        };
        let options = &MoveOptions::default();
        let coverage = Coverage { options, mailboxes: &[], findings };
        let target = self.target("old", options, &self.state("old", Mode::Write));
        let findings = target.sync_extras(extras, &coverage, Mode::Write).await.expect("findings");
        let inbox = self.mailbox("INBOX").await.map(|inbox| inbox.id);
        let rights = self.account.status(inbox).await.expect("a status").rights;
        (listed(&findings), rights.iter().map(|grant| grant.rights.to_string()).collect())
    }
}

#[tokio::test(start_paused = true)]
async fn deleted_script_is_removed_only_if_unchanged_and_the_account_is_unused() {
    for local_change in ["none", "script", "mail"] {
        let mut fixture = Fixture::start().await;
        fixture.maildir("old", &THREE);
        fs::write(fixture.path(SCRIPT), "discard;").expect("written");
        fixture.import("old").await;
        fs::remove_file(fixture.path(SCRIPT)).expect("removed");
        if local_change == "script" {
            let (storage, name) = (&fixture.account.storage, ScriptName::parse("dovecot").expect("a name"));
            storage
                .script_put(&fixture.account.selector, Script { name, content: "keep;".into() })
                .await
                .expect("stored");
        } else if local_change == "mail" {
            fixture.append("here").await;
        }
        let skip = MoveOptions { skipped: vec![Part::Scripts], ..MoveOptions::default() };
        assert_eq!(
            (fixture.import_with("old", skip).await.findings, fixture.scripts().await),
            (Vec::new(), 1)
        );
        let mut found = Vec::new();
        for _ in 0..2 {
            found.extend(listed(&fixture.import_with("old", follow()).await.findings));
        }
        match local_change {
            "none" => {
                assert_eq!((found, fixture.scripts().await), (vec!["notice script dovecot".to_owned()], 0))
            }
            _ => assert_eq!(
                (found, fixture.scripts().await),
                (vec!["changed script dovecot".to_owned(); 2], 1)
            ),
        }
    }
}

#[tokio::test(start_paused = true)]
async fn missing_or_unreadable_script_directory_removes_no_script() {
    let fixture = Fixture::start().await;
    let (sieve, away) = (fixture.path("home/sieve"), fixture.path("away"));
    fixture.maildir("home/Maildir", &THREE);
    fs::create_dir(&sieve).expect("created");
    for file in ["a.sieve", "b.sieve"] {
        fs::write(sieve.join(file), "keep;").expect("written");
    }
    let import = async |options| {
        let report = fixture.import_with("home/Maildir", options).await;
        (report.is_complete(), fixture.scripts().await)
    };
    assert_eq!(import(MoveOptions::default()).await, (true, 2));
    fs::rename(&sieve, &away).expect("moved");
    assert_eq!(import(MoveOptions::default()).await, (false, 2));
    std::os::unix::fs::symlink("unmounted", &sieve).expect("linked");
    assert_eq!(import(follow()).await, (false, 2));
    fs::rename(&away, fixture.path("home/unmounted")).expect("moved");
    fs::remove_file(sieve.join("b.sieve")).expect("removed");
    assert_eq!(import(MoveOptions::default()).await, (true, 1));
}

#[tokio::test(start_paused = true)]
async fn revoked_right_is_removed_or_reported_by_every_run() {
    let mut fixture = Fixture::start().await;
    let result =
        |kind: &str, rights: &str| (vec![format!("{kind} INBOX: rights of anyone")], rights.to_owned());
    let refused = |name: &str| [Finding::skipped(format!("{name}: rights"), "refused").about(Part::Rights)];
    fixture.import_rights("lr", &[]).await;
    assert_eq!(fixture.import_rights("", &refused("INBOX")).await, result("changed", "lr"));
    assert_eq!(fixture.import_rights("", &refused("Other")).await, result("notice", ""));
    assert_eq!(fixture.import_rights("lr", &[]).await, (Vec::new(), "lr".to_owned()));
    fixture.append("here").await;
    let (narrowed, _) = fixture.import_rights("l", &[]).await;
    assert_eq!(narrowed.last(), result("changed", "").0.last());
    for _ in 0..2 {
        assert_eq!(fixture.import_rights("", &[]).await, result("changed", "lr"));
    }
}

#[tokio::test(start_paused = true)]
async fn removed_subscription_is_reported_by_every_run() {
    let fixture = Fixture::start().await;
    fixture.maildir("old", &[]);
    fixture.maildir("old/.Work", &[]);
    fs::write(fixture.path("old/subscriptions"), "INBOX\nWork\n").expect("written");
    fixture.import("old").await;
    fs::write(fixture.path("old/subscriptions"), "INBOX\n").expect("written");
    for _ in 0..2 {
        let report = fixture.import_with("old", MoveOptions::default()).await;
        assert_eq!(listed(&report.findings), ["notice subscription Work"]);
    }
}

#[tokio::test(start_paused = true)]
async fn scripts_and_rights_replace_nothing_in_an_account_in_use() {
    let mut fixture = Fixture::start().await;
    let script = |name| ScriptName::parse(name).expect("a name");
    let store = async |fixture: &Fixture, source, scripts: [(&'static str, &'static str); 2]| {
        let extras = AccountExtras {
            active_script: Some(script(scripts[1].0)),
            scripts: scripts.map(|(name, text)| (script(name), text.into())).into(),
            rights: vec![ImportedGrant {
                mailbox: MailboxName::inbox(),
                to: Address::parse("nobody@example.org"),
                rights: Rights::READ,
                denied: Rights::NONE,
            }],
            ..AccountExtras::default()
        };
        let target = fixture.target(source, &MoveOptions::default(), &fixture.state(source, Mode::Write));
        target.prepare(&[], Mode::Write).await.expect("prepared");
        let findings = target.extras(extras, Mode::Write).await.expect("findings").into_iter();
        findings.map(|finding| format!("{} {}", finding.kind.as_str(), finding.subject)).collect::<Vec<_>>()
    };
    let first = store(&fixture, "one", [("a", "keep;"), ("b", "keep;")]).await;
    assert_eq!(first, ["failed INBOX: rights of nobody@example.org"]);
    fixture.append("here").await;
    let second = store(&fixture, "two", [("a", "stop;"), ("c", "keep;")]).await;
    assert_eq!(
        second,
        ["skipped script a", "skipped INBOX: rights of nobody@example.org", "changed script c"]
    );
    let (router, selector) = (fixture.world.router(), &fixture.account.selector);
    let list = router.script_list(selector).await.expect("a list");
    assert_eq!((list.sizes.len(), list.active), (3, Some(script("b"))));
    assert_eq!(router.script_get(selector, &script("a")).await, Ok("keep;".into()));
}

#[tokio::test(start_paused = true)]
async fn script_written_here_stays_active_and_unchanged_unless_forced() {
    let cases = [
        ("mine", Some("discard;"), vec!["changed script dovecot"], vec!["notice script mine"]),
        ("dovecot", Some("discard;"), vec!["skipped script dovecot"], vec![]),
        ("mine", None, vec![], vec!["notice script mine"]),
        (
            "dovecot",
            None,
            vec!["changed script dovecot"],
            vec!["notice script dovecot", "changed script dovecot"],
        ),
    ];
    for (local, at_source, expected, forced) in cases {
        let fixture = Fixture::start().await;
        let Account { storage, selector } = &fixture.account;
        fixture.maildir("old", &[]);
        fs::create_dir(fixture.path("old/sieve")).expect("created");
        fs::write(fixture.path("old/sieve/spare.sieve"), "stop;").expect("written");
        fs::write(fixture.path(SCRIPT), "discard;").expect("written");
        fixture.import("old").await;
        if at_source.is_none() {
            fs::remove_file(fixture.path(SCRIPT)).expect("removed");
            if local == "mine" {
                fixture.import("old").await;
            }
        }
        let name = ScriptName::parse(local).expect("a name");
        let script = Script { name: name.clone(), content: "keep;".into() };
        storage.script_put(selector, script).await.expect("stored");
        storage.script_activate(selector, Some(name.clone())).await.expect("activated");
        let import = async |force| {
            let options = MoveOptions { force, ..MoveOptions::default() };
            let mut findings = fixture.import_with("old", options).await.findings;
            findings.retain(|finding| finding.subject.starts_with("script "));
            findings
        };
        for _ in 0..2 {
            assert_eq!(listed(&import(false).await), expected);
            let active = storage.script_list(selector).await.expect("a list").active;
            assert_eq!(active.as_ref(), Some(&name));
            assert_eq!(storage.script_get(selector, &name).await, Ok("keep;".into()));
        }
        let findings = import(true).await;
        assert_eq!(listed(&findings), forced);
        assert!(findings.iter().all(|finding| !finding.reason.contains("in force")));
    }
}

#[tokio::test(start_paused = true)]
async fn scripts_and_rights_of_an_unrecorded_import_are_reported_by_every_run() {
    let fixture = Fixture::start().await;
    fixture.maildir("old", &THREE);
    fixture.import("old").await;
    fixture.import_rights("lr", &[]).await;
    fs::remove_file(fixture.path("old.state")).expect("removed");
    fs::write(fixture.path(SCRIPT), "keep;").expect("written");
    let script = Script { name: ScriptName::parse("gone").expect("a name"), content: "discard;".into() };
    let Account { storage, selector } = &fixture.account;
    storage.script_put(selector, script).await.expect("stored");
    for _ in 0..2 {
        let report = fixture.import_with("old", MoveOptions::default()).await;
        assert_eq!(listed(&report.findings), ["changed script gone", "changed INBOX: rights of anyone"]);
    }
}
