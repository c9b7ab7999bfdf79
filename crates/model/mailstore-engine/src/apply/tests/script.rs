//! Sieve scripts.

use bytes::Bytes;

use super::*;
use mailstore::import::ImportCommand;
use mailstore::script::{FailedScript, Script, ScriptCommand, ScriptFailure, ScriptList, ScriptName};

fn script(text: &str) -> ScriptName {
    ScriptName::parse(text).expect("a name")
}

impl Fixture {
    fn change_scripts(&mut self, command: ScriptCommand) -> Result<Reply, Rejection> {
        self.run(Command::Script(command))
    }

    fn put_script(&mut self, text: &str, content: &'static [u8], replace: bool) -> Result<Reply, Rejection> {
        self.change_scripts(ScriptCommand::Put {
            name: script(text),
            content: Bytes::from_static(content),
            replace,
        })
    }

    fn activate(&mut self, text: Option<&str>) -> Result<Reply, Rejection> {
        self.change_scripts(ScriptCommand::Activate(text.map(script)))
    }

    fn delete_script(&mut self, text: &str) -> Result<Reply, Rejection> {
        self.change_scripts(ScriptCommand::Delete { name: script(text) })
    }

    fn scripts(&self) -> ScriptList {
        read::scripts(&self.rows).expect("intact rows")
    }

    fn content_of(&self, text: &str) -> Option<Bytes> {
        read::script(&self.rows, &script(text)).expect("intact rows")
    }

    fn active(&self) -> Option<Script> {
        read::active_script(&self.rows).expect("intact rows")
    }
}

/// RFC 5804 §2.6, §2.8, §2.10.
#[test]
fn script_is_stored_verbatim_and_can_be_activated() {
    let mut fixture = Fixture::new();
    assert_eq!((fixture.scripts(), fixture.active()), (ScriptList::default(), None));
    let odd = b"keep;\n\r\r\n\0\xff";
    assert_eq!(fixture.put_script("a", odd, false), Ok(Reply::Done));
    assert_eq!(fixture.content_of("a").as_deref(), Some(&odd[..]));
    assert_eq!(fixture.active(), None);
    assert_eq!(fixture.activate(Some("b")), Err(Rejection::NoSuchScript));
    assert_eq!(fixture.activate(Some("a")), Ok(Reply::Done));
    assert_eq!(fixture.put_script("a", b"stop;", false), Err(Rejection::ScriptExists));
    assert_eq!(fixture.put_script("a", b"stop;", true), Ok(Reply::Done));
    let active = fixture.active().expect("it stays active");
    assert_eq!((active.name, &active.content[..]), (script("a"), &b"stop;"[..]));
    assert_eq!(fixture.delete_script("a"), Err(Rejection::ScriptActive));
    assert_eq!(fixture.activate(None), Ok(Reply::Done));
    assert_eq!(fixture.delete_script("a"), Ok(Reply::Done));
    assert_eq!(fixture.delete_script("a"), Err(Rejection::NoSuchScript));
    assert_eq!((fixture.scripts(), fixture.content_of("a")), (ScriptList::default(), None));
}

/// RFC 5804 §2.11.1.
#[test]
fn a_renamed_script_stays_active() {
    let mut fixture = Fixture::new();
    fixture.put_script("a", b"keep;", false).expect("within limits");
    fixture.put_script("b", b"stop;", false).expect("within limits");
    fixture.activate(Some("a")).expect("the script exists");
    let mut rename = |from, to| {
        let (from, to) = (script(from), script(to));
        fixture.change_scripts(ScriptCommand::Rename { from, to })
    };
    assert_eq!(rename("c", "d"), Err(Rejection::NoSuchScript));
    assert_eq!(rename("a", "b"), Err(Rejection::ScriptExists));
    assert_eq!(rename("a", "a"), Err(Rejection::ScriptExists));
    assert_eq!(rename("a", "c"), Ok(Reply::Done));
    let active = fixture.active().map(|active| active.name);
    assert_eq!((active, fixture.content_of("a")), (Some(script("c")), None));
    assert_eq!(fixture.scripts().sizes.len(), 2);
}

#[test]
fn last_failure_is_kept_until_script_is_replaced() {
    let mut fixture = Fixture::new();
    let failure =
        |line| ScriptFailure { time: START, line, cause: "There is no script \"b\" to include.".to_owned() };
    let fail = |fixture: &mut Fixture, name: &str, line| {
        let failed_script = Some(FailedScript { name: script(name), failure: failure(line) });
        let delivery = NewDelivery { failed_script, ..NewDelivery::default() };
        let delivered = fixture.run(Command::Message(MessageCommand::Deliver(delivery)));
        assert_eq!(delivered, Ok(Reply::Done));
    };
    fixture.put_script("a", b"keep;", false).expect("within limits");
    // The caller that ran the script may not know yet that it was deleted.
    for (name, line) in [("a", 1), ("gone", 1), ("a", 2)] {
        fail(&mut fixture, name, line);
    }
    let failures = |fixture: &Fixture| fixture.scripts().failures.into_iter().collect::<Vec<_>>();
    assert_eq!(failures(&fixture), [(script("a"), failure(2))]);
    let (from, to) = (script("a"), script("c"));
    fixture.change_scripts(ScriptCommand::Rename { from, to }).expect("the script exists");
    assert_eq!(failures(&fixture), [(script("c"), failure(2))]);
    fixture.put_script("c", b"stop;", true).expect("within limits");
    assert!(failures(&fixture).is_empty());
}

#[test]
fn withheld_script_stays_so_under_any_name_until_it_is_stored_or_activated() {
    let mut fixture = Fixture::new();
    let new = |name, content: &'static str| Script { name: script(name), content: content.into() };
    for name in ["stored", "activated", "deleted", "renamed", "replaced"] {
        fixture.run(Command::Import(ImportCommand::WithheldScript(new(name, "keep;")))).expect("imported");
    }
    fixture.put_script("stored", b"keep;", true).expect("stored");
    fixture.activate(Some("activated")).expect("activated");
    fixture.delete_script("deleted").expect("deleted");
    fixture
        .change_scripts(ScriptCommand::Rename { from: script("renamed"), to: script("new") })
        .expect("renamed");
    fixture.run(Command::Import(ImportCommand::Script(new("replaced", "stop;")))).expect("imported");
    assert_eq!(fixture.scripts().withheld, ["new", "replaced (1)"].map(script).into());
}
