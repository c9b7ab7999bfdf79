//! The LMTP role.

use listener::Networks;
use lmtp::{LmtpOptions, OverQuota, Timeouts};
use mailstore::subaddress::Delimiters;
use settings::Settings;

/// Returns the LMTP role's options for this host name.
pub fn lmtp(settings: &Settings, host: &str) -> LmtpOptions {
    let lmtp = &settings.lmtp;
    LmtpOptions {
        host_name: host.to_owned(),
        over_quota: over_quota(settings),
        agents: lmtp.client_address_from.clone(),
        bad_commands_max: settings.limits.bad_commands_max,
        message_bytes_max: lmtp.message_bytes_max.bytes(),
        recipients_max: usize::try_from(lmtp.recipients_max).unwrap_or(usize::MAX),
        networks: Networks {
            balancers: settings.listen.lmtp_proxy_protocol_from.clone(),
            ..super::proxy::networks(settings)
        },
        connections_max: usize::try_from(settings.limits.connections_max).unwrap_or(usize::MAX),
        timeouts: Timeouts {
            command_pause_max: lmtp.command_timeout,
            data_pause_max: lmtp.data_timeout,
            data_max: lmtp.message_timeout,
            write_max: settings.limits.output_stall_timeout,
            handshake_max: settings.tls.handshake_timeout,
            drain_max: settings.server.shutdown_timeout,
            ..Timeouts::default()
        },
        ..LmtpOptions::default()
    }
}

/// Returns the recipient delimiters; `None` if the setting is invalid, which is reported at startup.
pub fn delimiters(settings: &Settings) -> Option<Delimiters> {
    Delimiters::parse(&settings.lmtp.recipient_delimiter)
}

/// Returns the delimiters at which recipients are split.
pub fn subaddresses(settings: &Settings) -> Delimiters {
    match delimiters(settings) {
        Some(delimiters) if settings.lmtp.subaddress => delimiters,
        _ => Delimiters::none(),
    }
}

/// Returns how delivery to an account that is over quota is answered.
pub fn over_quota(settings: &Settings) -> OverQuota {
    match settings.lmtp.over_quota {
        settings::OverQuota::Defer => OverQuota::Defer,
        settings::OverQuota::Refuse => OverQuota::Refuse,
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn settings_reach_the_role() {
        let mut settings = Settings::default();
        settings.lmtp.recipients_max = 7;
        settings.lmtp.message_bytes_max = "1MiB".parse().expect("a size");
        settings.lmtp.data_timeout = Duration::from_secs(9);
        let options = lmtp(&settings, "mx.example.org");
        assert_eq!(options.over_quota, OverQuota::Defer);
        assert_eq!(options.host_name, "mx.example.org");
        assert_eq!((options.recipients_max, options.message_bytes_max), (7, 1024 * 1024));
        assert_eq!(options.timeouts.data_pause_max, Duration::from_secs(9));
    }
}
