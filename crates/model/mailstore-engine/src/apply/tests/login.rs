//! Login rules and app passwords.

use super::*;
use mailstore::limits::APP_PASSWORDS_MAX;
use mailstore::login::{
    AppPassword, AppPasswordError, AppPasswordName, AppPasswordNumber, LoginChange, LoginRules,
    NewAppPassword, Protocols,
};

fn change(fixture: &mut Fixture, change: LoginChange) -> (Result<Reply, Rejection>, bool) {
    let entry = fixture.entry(Command::Account(AccountCommand::ChangeLogin(change)));
    let applied = fixture.apply(&entry);
    (applied.reply, !applied.events.is_empty())
}

fn add(name: &str) -> LoginChange {
    LoginChange::AddAppPassword(NewAppPassword {
        name: AppPasswordName::parse(name).expect("a name"),
        protocols: Protocols::ALL,
        credentials: Credentials(vec![7].into()),
    })
}

fn known(fixture: &Fixture) -> Vec<AppPassword> {
    read::app_passwords(&fixture.rows).expect("intact rows")
}

#[test]
fn only_changed_rules_end_sessions() {
    let mut fixture = Fixture::new();
    assert_eq!(read::login_rules(&fixture.rows), Ok(LoginRules::default()));
    let rules = LoginRules {
        protocols: Protocols::named(["imap"]).expect("a protocol"),
        networks: vec!["192.0.2.0/24".parse().expect("a network")],
    };
    for ends in [true, false] {
        let outcome = change(&mut fixture, LoginChange::SetRules(rules.clone()));
        assert_eq!(outcome, (Ok(Reply::Done), ends));
    }
    assert_eq!(read::login_rules(&fixture.rows), Ok(rules));
}

#[test]
fn app_password_changes_end_no_other_sessions() {
    let mut fixture = Fixture::new();
    let done = (Ok(Reply::Done), false);
    assert_eq!(change(&mut fixture, add("phone")), done);
    assert_eq!(change(&mut fixture, add("tablet")), done);
    let taken = Err(Rejection::AppPassword(AppPasswordError::Exists));
    assert_eq!(change(&mut fixture, add("phone")), (taken, false));
    let phone = AppPasswordNumber(1);
    fixture.time.0 += 1000;
    let now = fixture.time;
    assert_eq!(change(&mut fixture, LoginChange::RecordAppPasswordUse(phone)), done);
    let used: Vec<_> = known(&fixture).iter().map(|password| password.used).collect();
    assert_eq!(used, [Some(now), None]);
    let info = read::account_info(&fixture.rows).expect("intact rows").expect("an account");
    assert!(info.app_passwords.iter().all(|password| password.credentials == Credentials::default()));
    assert_eq!(change(&mut fixture, LoginChange::RemoveAppPassword(phone)), done);
    let missing = Err(Rejection::AppPassword(AppPasswordError::Missing));
    assert_eq!(change(&mut fixture, LoginChange::RemoveAppPassword(phone)), (missing, false));
    // Its number is not reused, or old sessions would be attributed to the new password.
    assert_eq!(change(&mut fixture, add("phone")), done);
    let numbers: Vec<_> = known(&fixture).iter().map(|password| password.number.0).collect();
    assert_eq!(numbers, [2, 3]);
}

#[test]
fn app_passwords_are_bounded() {
    let mut fixture = Fixture::new();
    for number in 0..APP_PASSWORDS_MAX {
        assert_eq!(change(&mut fixture, add(&number.to_string())).0, Ok(Reply::Done));
    }
    let refused = Err(Rejection::AppPassword(AppPasswordError::TooMany));
    assert_eq!(change(&mut fixture, add("one more")).0, refused);
}
