//! The receiver and the kinds of webhook events.

use http_client::{Endpoint, HttpError};
use mailstore::webhook::{EventKind, EventKinds};
use settings::Settings;

/// Returns the receiver's URL, if there is one.
///
/// # Errors
/// If it is invalid, or unencrypted beyond this machine.
pub fn endpoint(settings: &Settings) -> Result<Option<Endpoint>, HttpError> {
    let parse = |url: &str| {
        url.parse().map_err(|error| match error {
            // The path may hold a token.
            HttpError::Endpoint(_, place) => HttpError::Endpoint(settings::without_path(url), place),
            error => error,
        })
    };
    settings.webhook.url.as_deref().map(parse).transpose()
}

/// Returns the events to record: none without a receiver.
pub fn kinds(settings: &Settings) -> EventKinds {
    match settings.webhook.events.as_slice() {
        _ if settings.webhook.url.is_none() => EventKinds::default(),
        [] => EventKind::ALL.into_iter().collect(),
        names => names.iter().filter_map(|name| EventKind::parse(name)).collect(),
    }
}

/// Returns what is wrong with `[webhook]`.
pub fn problems(settings: &Settings) -> Vec<String> {
    let webhook = &settings.webhook;
    let mut problems: Vec<_> = endpoint(settings)
        .err()
        .map(|error| format!("settings: `webhook.url`: {error}"))
        .into_iter()
        .collect();
    let stores = settings.server.roles.contains(&settings::Role::Storage);
    if stores && webhook.url.is_some() && webhook.secret_file.is_none() {
        problems.push("settings: `webhook.url` needs `webhook.secret_file`; create a secret with `openssl rand -base64 32`".to_owned());
    }
    for name in webhook.events.iter().filter(|name| EventKind::parse(name).is_none()) {
        let known = EventKind::ALL.map(EventKind::as_str).join(", ");
        problems.push(format!("settings: `webhook.events`: unknown type {name:?}; expected some of {known}"));
    }
    problems
}

#[cfg(test)]
mod tests {
    use testkit::settings_of;

    use super::*;

    #[test]
    fn receiver_needs_https_beyond_loopback_and_a_secret() {
        let found = |url, secret| {
            problems(&settings_of(&[("webhook.url", url), ("webhook.secret_file", secret)])).join("\n")
        };
        assert_eq!(found("https://push.example.org/mail", "/secret"), "");
        assert_eq!(found("http://127.0.0.1:8080/", "/secret"), "");
        assert!(found("http://push.example.org/", "/secret").contains("https://"));
        assert!(found("https://push.example.org/", "").contains("`webhook.secret_file`"));
    }

    #[test]
    fn events_are_recorded_only_with_a_receiver() {
        let of = |url, events| settings_of(&[("webhook.url", url), ("webhook.events", events)]);
        assert!(kinds(&of("", "MessageNew")).is_empty());
        assert_eq!(
            kinds(&of("https://a.example", "messagenew")),
            EventKinds::from_iter([EventKind::MessageNew])
        );
        assert_eq!(kinds(&of("https://a.example", "")), EventKinds::from_iter(EventKind::ALL));
        assert!(problems(&of("", "NewMail")).concat().contains("\"NewMail\""));
    }
}
