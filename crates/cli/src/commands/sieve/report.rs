//! Formats the result of `facteur sieve test` as text or JSON.

use serde_json::{Value, json};
use sieve::{Action, MailboxChoice, Outcome, Outgoing, OutgoingKind, Store, Target, TraceStep};
use storage_node::NamedScript;

use crate::arguments::Format;

/// The scripts that ran and their outcome.
pub struct TestReport {
    pub scripts: Vec<NamedScript>,
    pub outcome: Outcome,
}

impl TestReport {
    /// Returns the runtime error that aborted a script, if any.
    pub fn fault(&self) -> Option<String> {
        let error = self.outcome.error.as_ref()?;
        Some(NamedScript::fault(&self.scripts, error))
    }

    /// Renders the actions and the trace.
    pub fn text(&self, format: Format) -> String {
        let actions = &self.outcome.actions;
        let trace = &self.outcome.trace;
        match format {
            Format::Json => {
                let object = json!({
                    "actions": actions.iter().map(action_json).collect::<Vec<_>>(),
                    "error": self.fault(),
                    "trace": trace.iter().map(|step| self.step_json(step)).collect::<Vec<_>>(),
                });
                format!("{object:#}\n")
            }
            Format::Table => {
                let mut lines: Vec<String> = actions.iter().map(action_text).collect();
                if self.outcome.is_discarded() {
                    lines.push("drop".to_owned());
                }
                lines.extend([String::new(), "why:".to_owned()]);
                lines.extend(trace.iter().map(|step| self.step_text(step)));
                lines.join("\n") + "\n"
            }
        }
    }

    fn script_of<'s>(&'s self, step: &'s TraceStep) -> &'s str {
        let script = self.scripts.get(step.script).map(|named| &named.name);
        step.included.as_ref().or(script).map_or("", String::as_str)
    }

    fn step_text(&self, step: &TraceStep) -> String {
        let result = step.result.map(|result| format!(": {result}")).unwrap_or_default();
        let value = step.value.as_ref().map(|value| format!(" ({value})"));
        let script = self.script_of(step);
        let line = step.line;
        let text = &step.text;
        format!("{script}:{line}: {text}{result}{}", value.unwrap_or_default())
    }

    fn step_json(&self, step: &TraceStep) -> Value {
        json!({
            "script": self.script_of(step),
            "line": step.line,
            "text": step.text,
            "result": step.result,
            "value": step.value,
        })
    }
}

fn action_text(action: &Action) -> String {
    match action {
        Action::Store(store) => {
            let destination = match &store.target {
                Target::Keep => "keep in INBOX".to_owned(),
                Target::Mailbox(choice) => format!("store in {}", choice_text(choice)),
            };
            let changed = if store.message.is_some() { ", changed" } else { "" };
            format!("{destination}{}{changed}", flags_text(&store.flags))
        }
        Action::Redirect(redirect) => {
            let changed = if redirect.message.is_some() { ", changed" } else { "" };
            format!("redirect to {}{changed}", redirect.to)
        }
        Action::Reject(reject) => match &reject.report {
            None => format!("refuse: {}", reject.reason),
            Some(report) => outgoing_text(report),
        },
        Action::Send(outgoing) => outgoing_text(outgoing),
    }
}

fn choice_text(choice: &MailboxChoice) -> String {
    let mut words = format!("\"{}\"", choice.name);
    if let Some(id) = &choice.id {
        words = format!("the mailbox {id}, or else {words}");
    }
    if let Some(special_use) = &choice.special_use {
        words = format!("the mailbox for {special_use}, or else {words}");
    }
    if choice.create {
        words += ", created if missing";
    }
    words
}

fn flags_text(flags: &[String]) -> String {
    match flags {
        [] => String::new(),
        flags => format!(" with {}", flags.join(" ")),
    }
}

fn outgoing_text(outgoing: &Outgoing) -> String {
    let to = outgoing.to.join(", ");
    let copy = outgoing.copy.as_ref();
    let copy = copy.map(|(choice, _)| format!(", with a copy in {}", choice_text(choice)));
    format!("send a {} to {to}{}", kind_word(outgoing.kind), copy.unwrap_or_default())
}

fn kind_word(kind: OutgoingKind) -> &'static str {
    match kind {
        OutgoingKind::Vacation => "reply",
        OutgoingKind::Notification => "notification",
        OutgoingKind::Rejection => "refusal",
    }
}

fn action_json(action: &Action) -> Value {
    match action {
        Action::Store(store) => store_json(store),
        Action::Redirect(redirect) => json!({
            "action": "redirect",
            "to": redirect.to,
            "changed": redirect.message.is_some(),
        }),
        Action::Reject(reject) => json!({
            "action": "reject",
            "reason": reject.reason,
            "report": reject.report.as_ref().map(outgoing_json),
        }),
        Action::Send(outgoing) => outgoing_json(outgoing),
    }
}

fn store_json(store: &Store) -> Value {
    let inbox = MailboxChoice { name: "INBOX".to_owned(), ..MailboxChoice::default() };
    let choice = match &store.target {
        Target::Keep => &inbox,
        Target::Mailbox(choice) => choice,
    };
    json!({
        "action": "store",
        "mailbox": choice.name,
        "mailbox_id": choice.id,
        "special_use": choice.special_use,
        "create": choice.create,
        "flags": store.flags,
        "changed": store.message.is_some(),
    })
}

fn outgoing_json(outgoing: &Outgoing) -> Value {
    json!({
        "action": "send",
        "kind": kind_word(outgoing.kind),
        "from": outgoing.from,
        "to": outgoing.to,
        "message": String::from_utf8_lossy(&outgoing.message),
        "copy": outgoing.copy.as_ref().map(|(choice, _)| &choice.name),
    })
}
