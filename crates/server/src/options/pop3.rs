//! The POP3 role.

use pop3::Pop3Options;
use settings::Settings;

/// Returns the POP3 options for a process with this name.
pub fn pop3(settings: &Settings, name: &str) -> Pop3Options {
    let mut service = super::line_protocol::service(settings, name);
    service.timeouts.inactivity_max = settings.pop3.inactivity_timeout;
    Pop3Options { service, last: settings.pop3.last, mark_read: settings.pop3.mark_read }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn settings_reach_the_role() {
        let mut settings = Settings::default();
        assert!(!pop3(&settings, "node-1").last);
        settings.pop3.last = true;
        settings.pop3.inactivity_timeout = Duration::from_secs(3600);
        settings.limits.connections_per_user_and_ip_max = 3;
        settings.pop3.mark_read = false;
        let Pop3Options { service, last, mark_read } = pop3(&settings, "node-1");
        assert_eq!((last, mark_read, &*service.logins.name), (true, false, "node-1"));
        assert_eq!(service.timeouts.inactivity_max, Duration::from_secs(3600));
        assert_eq!(service.connections.per_account_and_peer_max, 3);
    }
}
