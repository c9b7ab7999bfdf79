//! Options for the MTA services: recipient lookups and SASL.

use mta_services::{RecipientRules, ServiceOptions};
use settings::Settings;

/// Returns the connection options for MTAs, which connect without the PROXY protocol.
pub fn service(settings: &Settings) -> ServiceOptions {
    let mut connections = super::proxy::connections(settings);
    connections.networks.balancers.clear();
    ServiceOptions {
        connections,
        answer_max: settings.limits.preauth_timeout,
        write_max: settings.limits.output_stall_timeout,
        drain_max: settings.server.shutdown_timeout,
        ..ServiceOptions::default()
    }
}

/// Returns the recipient lookup rules, which match LMTP's.
pub fn recipients(settings: &Settings) -> RecipientRules {
    let reply = super::lmtp::over_quota(settings).reply();
    RecipientRules { over_quota: reply.to_string().trim_end().to_owned() }
}

#[cfg(test)]
mod tests {
    use testkit::settings_of;

    use super::*;

    #[test]
    fn lookups_match_lmtp() {
        let rules = recipients(&Settings::default());
        assert!(rules.over_quota.starts_with("452 4.2.2 "));
        let settings = settings_of(&[("lmtp.over_quota", "refuse")]);
        let rules = recipients(&settings);
        assert_eq!(rules.over_quota, "552 5.2.2 Mailbox is full");
    }

    #[test]
    fn proxy_protocol_is_off_for_mta_services() {
        let settings = settings_of(&[("listen.proxy_protocol_from", "192.0.2.1")]);
        assert!(service(&settings).connections.networks.balancers.is_empty());
    }
}
