//! Renders outcomes as lines of text.

use sieve::{Action, Edited, MailboxChoice, Outcome, OutgoingKind, Target};

/// A rendered action, and the message that the `~` lines after it are matched against.
pub struct Rendered {
    pub line: String,
    pub message: String,
}

pub fn rendered(outcome: &Outcome, original: &[u8]) -> Vec<Rendered> {
    let mut lines: Vec<Rendered> =
        outcome.actions.iter().map(|action| render_action(action, original)).collect();
    if outcome.is_discarded() {
        lines.push(plain("discard".to_owned()));
    }
    if let Some(error) = &outcome.error {
        lines.push(plain(format!("error {error}")));
    }
    lines
}

fn plain(line: String) -> Rendered {
    let message = String::new();
    Rendered { line, message }
}

fn render_action(action: &Action, original: &[u8]) -> Rendered {
    let edited = |message: &Option<Edited>| {
        let bytes = message.as_ref().map(|message| message.to_vec(original));
        String::from_utf8(bytes.unwrap_or_else(|| original.to_vec())).unwrap()
    };
    match action {
        Action::Store(store) => {
            let mut line = match &store.target {
                Target::Keep => "keep".to_owned(),
                Target::Mailbox(choice) => format!("fileinto {}", render_choice(choice)),
            };
            line += &render_flags(&store.flags);
            Rendered { line, message: edited(&store.message) }
        }
        Action::Redirect(redirect) => {
            let mut line = format!("redirect {}", redirect.to);
            for (name, value) in [("notify", &redirect.notify), ("ret", &redirect.ret)] {
                line += &value.as_ref().map(|value| format!(" {name}={value}")).unwrap_or_default();
            }
            if let Some(by) = redirect.by {
                let mode = if by.returns { "return" } else { "notify" };
                let time = jiff::Timestamp::from_second(by.time).unwrap();
                line += &format!(" by={time} {mode}{}", if by.traces { " trace" } else { "" });
            }
            Rendered { line, message: edited(&redirect.message) }
        }
        Action::Reject(reject) => match &reject.report {
            None => Rendered { line: "reject".to_owned(), message: reject.reason.clone() },
            Some(report) => Rendered {
                line: format!("reject, told to {}", report.to.join(" ")),
                message: String::from_utf8(report.message.clone()).unwrap(),
            },
        },
        Action::Send(outgoing) => {
            let kind = match outgoing.kind {
                OutgoingKind::Vacation => "vacation",
                OutgoingKind::Notification => "notify",
                OutgoingKind::Rejection => "rejection",
            };
            let mut line = format!("{kind} <{}> to {}", outgoing.from, outgoing.to.join(" "));
            if let Some((choice, flags)) = &outgoing.copy {
                line += &format!(" fcc {}{}", render_choice(choice), render_flags(flags));
            }
            Rendered { line, message: String::from_utf8(outgoing.message.clone()).unwrap() }
        }
    }
}

fn render_choice(choice: &MailboxChoice) -> String {
    let mut line = format!("\"{}\"", choice.name);
    for (name, value) in [("id", &choice.id), ("use", &choice.special_use)] {
        line += &value.as_ref().map(|value| format!(" {name}={value}")).unwrap_or_default();
    }
    if choice.create {
        line += " create";
    }
    line
}

fn render_flags(flags: &[String]) -> String {
    flags.iter().map(|flag| format!(" {flag}")).collect()
}
