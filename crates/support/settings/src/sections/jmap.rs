//! JMAP.

use std::net::SocketAddr;

use ipnet::IpNet;

use crate::section::section;

section! {
    /// JMAP, which proxies serve to webmail and apps (`docs/operate/jmap.md`). It is off without a listen address.
    Jmap = "jmap" {
        /// Listen addresses for HTTPS, using the client-facing certificate.
        https: Vec<SocketAddr> = "";
        /// Listen addresses for plain HTTP, which only trusted reverse proxies and this machine may use.
        http: Vec<SocketAddr> = "";
        /// URL under which clients reach these listeners, such as `https://mail.example.org`. If empty, a client is given the
        /// host that it has asked for.
        url: Option<String> = "";
        /// Networks of the reverse proxies that end TLS, and whose X-Forwarded-For names the client.
        trusted_proxies: Vec<IpNet> = "";
        /// Recipients of the mail that one account sends in an hour, by JMAP and through an MTA that asks the policy service; 0 for
        /// no limit. Storage nodes enforce it. `facteur account sending-limit` overrides it for one account.
        recipients_per_hour_max: u32 = "500";
    }
}
