//! Converts the `notify` extension of draft-martin-sieve-notify, as Cyrus and Dovecot ran it, to `enotify` (RFC 5435).
//!
//! `notify [":method" string] [":id" string] [":options" string-list] [":low" / ":normal" / ":high"] [":message" string]`

use std::fmt::Write;

use super::{Editor, has_tag, quoted, requirement, strings, tag_value};
use crate::compose::notify::encoded;
use crate::syntax::{Literal, Node, Value};

/// The message of a command that has none.
const DEFAULT_MESSAGE: &str = "$from$: $subject$";

/// The placeholders of a message, each with the variable that replaces it and the test that captures its value.
const PLACEHOLDERS: [(&str, &str, &str); 3] = [
    ("$from$", "notify_from", "header :matches \"from\""),
    ("$subject$", "notify_subject", "header :matches \"subject\""),
    ("$env-from$", "notify_sender", "envelope :matches \"from\""),
];

const TAGS: [&str; 7] = ["method", "id", "options", "low", "normal", "high", "message"];

/// Converts every `notify` command, or none if one has no equivalent: compiling the script then reports the extension.
pub(super) fn convert(nodes: &[&Node], editor: &mut Editor<'_>) {
    let Some(required) = requirement(nodes, "notify") else {
        return;
    };
    let literals = || {
        let arguments = nodes.iter().flat_map(|node| &node.arguments);
        arguments.flat_map(|argument| strings(&argument.value))
    };
    let has_reference = |is_name: fn(&u8) -> bool| {
        let mut windows = literals().flat_map(|literal| literal.bytes.windows(3));
        windows.any(|window| matches!(window, [b'$', b'{', first] if is_name(first)))
    };
    // The conversion needs variables, which would give a meaning to text that looks like a reference.
    if requirement(nodes, "variables").is_none() && has_reference(|_| true) {
        return;
    }
    let commands = nodes.iter().filter(|node| &*node.name == "notify");
    let converted: Option<Vec<_>> = commands.map(|node| Some((*node, Notify::of(node)?))).collect();
    let Some(converted) = converted else { return };
    let uses_captures = has_reference(u8::is_ascii_digit);
    for (node, notify) in &converted {
        editor.replace(node.span.clone(), notify.commands());
        editor.record_conversion(node, "converted the deprecated \"notify\" command to \"enotify\"", false);
        if notify.message.to_ascii_lowercase().contains("$text") {
            editor.record_conversion(node, "\"$text$\" is not replaced in the notification", true);
        }
        if uses_captures && notify.placeholders().next().is_some() {
            editor.record_conversion(node, "the converted notification overwrites ${0} to ${9}", true);
        }
    }
    let mut extensions = vec!["enotify", "variables"];
    if converted.iter().any(|(_, notify)| notify.message.contains("${notify_sender}")) {
        extensions.push("envelope");
    }
    replace_requirement(nodes, required, &extensions, editor);
}

fn replace_requirement(nodes: &[&Node], required: &Literal, extensions: &[&str], editor: &mut Editor<'_>) {
    let list: Vec<String> = extensions.iter().map(|name| quoted(name)).collect();
    let list = list.join(", ");
    let mut arguments = nodes.iter().flat_map(|node| &node.arguments);
    let stands_alone = arguments.any(|argument| argument.at == required.at);
    let text = if stands_alone { format!("[{list}]") } else { list };
    editor.replace(required.at..required.end, text);
}

/// A `notify` command of the draft that sends mail.
struct Notify {
    recipients: Vec<String>,
    importance: char,
    /// With variables in the place of placeholders.
    message: String,
}

impl Notify {
    fn of(node: &Node) -> Option<Self> {
        let is_unknown = |value: &Value| matches!(value, Value::Tag(tag) if !TAGS.contains(&&**tag));
        if node.arguments.iter().any(|argument| is_unknown(&argument.value)) {
            return None;
        }
        let texts = |tag: &str| -> Option<Vec<String>> {
            let literals = tag_value(node, tag).iter();
            literals.map(|literal| String::from_utf8(literal.bytes.clone()).ok()).collect()
        };
        let recipients = texts("options")?;
        let is_mail = texts("method")?.iter().all(|method| method.eq_ignore_ascii_case("mailto"));
        if !is_mail || recipients.is_empty() || recipients.iter().any(|address| address.contains("${")) {
            return None;
        }
        let mut message = texts("message")?.pop().unwrap_or_else(|| DEFAULT_MESSAGE.to_owned());
        for (placeholder, variable, _) in PLACEHOLDERS {
            message = replace_ignoring_case(&message, placeholder, &format!("${{{variable}}}"));
        }
        let importance = match (has_tag(node, "high"), has_tag(node, "low")) {
            (true, _) => '1',
            (_, true) => '3',
            _ => '2',
        };
        Some(Self { recipients, importance, message })
    }

    /// Returns the variables that the message needs, each with the test that captures its value.
    fn placeholders(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        let all = PLACEHOLDERS.into_iter().map(|(_, variable, test)| (variable, test));
        all.filter(|(variable, _)| self.message.contains(&format!("${{{variable}}}")))
    }

    /// Returns the equivalent commands without the last semicolon. The message is the body under a fixed subject, as it was.
    fn commands(&self) -> String {
        let mut out = String::new();
        for (variable, test) in self.placeholders() {
            let _ = write!(out, "if {test} \"*\" {{ set \"{variable}\" \"${{1}}\"; }} ");
        }
        let recipients: Vec<String> =
            self.recipients.iter().map(|address| encoded(address.as_bytes(), b"@.-_+")).collect();
        let _ = write!(
            out,
            "set :encodeurl \"notify_body\" {}; notify :importance \"{}\" :message \"New mail notification\" \
             \"mailto:{}?body=${{notify_body}}\"",
            quoted(&self.message),
            self.importance,
            recipients.join(","),
        );
        out
    }
}

fn replace_ignoring_case(text: &str, lower_case: &str, replacement: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut copied = 0;
    for (start, _) in text.to_ascii_lowercase().match_indices(lower_case) {
        out.push_str(text.get(copied..start).unwrap_or_default());
        out.push_str(replacement);
        copied = start + lower_case.len();
    }
    out + text.get(copied..).unwrap_or_default()
}
