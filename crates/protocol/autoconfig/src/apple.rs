//! Apple configuration profiles (`.mobileconfig`).

use crate::advertised::{AdvertisedServer, AdvertisedServers, Service};
use crate::xml::Xml;

const DOCTYPE: &str = "<!DOCTYPE plist PUBLIC \"-//Apple//DTD PLIST 1.0//EN\" \
                    \"http://www.apple.com/DTDs/PropertyList-1.0.dtd\">\n";

/// Returns the profile for an address, or `None` unless there is both an incoming and an outgoing server.
pub(crate) fn document(offers: &AdvertisedServers, address: &str) -> Option<String> {
    let incoming = offers.incoming().next()?;
    let outgoing = offers.outgoing().next()?;
    let kind = match incoming.service {
        Service::Pop3 => "EmailTypePOP",
        Service::Imap | Service::Submission | Service::ManageSieve => "EmailTypeIMAP",
    };
    let mut xml = Xml::new(DOCTYPE);
    xml.within("plist", &[("version", "1.0")], |xml| {
        xml.within("dict", &[], |xml| {
            xml.leaf("key", "PayloadContent");
            xml.within("array", &[], |xml| {
                xml.within("dict", &[], |xml| {
                    string(xml, "EmailAccountDescription", &offers.display_name);
                    string(xml, "EmailAccountType", kind);
                    string(xml, "EmailAddress", address);
                    server(xml, "Incoming", incoming, address);
                    server(xml, "Outgoing", outgoing, address);
                    xml.leaf("key", "OutgoingPasswordSameAsIncomingPassword");
                    xml.empty("true");
                    payload(xml, "com.apple.mail.managed", &[&offers.host, address, "mail"]);
                });
            });
            string(xml, "PayloadDisplayName", &offers.display_name);
            payload(xml, "Configuration", &[&offers.host, address]);
        });
    });
    Some(xml.end())
}

fn server(xml: &mut Xml, way: &str, offer: &AdvertisedServer, address: &str) {
    string(xml, &format!("{way}MailServerAuthentication"), "EmailAuthPassword");
    string(xml, &format!("{way}MailServerHostName"), &offer.host);
    xml.leaf("key", &format!("{way}MailServerPortNumber"));
    xml.leaf("integer", &offer.port.to_string());
    // The client infers implicit TLS or STARTTLS from the port.
    xml.leaf("key", &format!("{way}MailServerUseSSL"));
    xml.empty("true");
    string(xml, &format!("{way}MailServerUsername"), address);
}

/// Writes the keys common to all payloads. The identifiers are deterministic, so reinstalling a profile replaces it.
fn payload(xml: &mut Xml, kind: &str, parts: &[&str]) {
    let id = id(parts);
    string(xml, "PayloadIdentifier", &format!("facteur.{id}"));
    string(xml, "PayloadType", kind);
    string(xml, "PayloadUUID", &id);
    xml.leaf("key", "PayloadVersion");
    xml.leaf("integer", "1");
}

fn string(xml: &mut Xml, key: &str, value: &str) {
    xml.leaf("key", key);
    xml.leaf("string", value);
}

/// Derives a deterministic UUID from `parts`.
fn id(parts: &[&str]) -> String {
    let hash = blake3::hash(parts.join("\0").as_bytes()).to_hex().to_uppercase();
    let part = |from: usize, to: usize| hash.get(from..to).unwrap_or_default();
    // The version and variant of custom UUIDs.
    [part(0, 8), part(8, 12), &format!("8{}", part(12, 15)), &format!("8{}", part(15, 18)), part(18, 30)]
        .join("-")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::advertised::example;

    #[test]
    fn profile_needs_incoming_and_outgoing_server() {
        let mut offers = example();
        let profile = document(&offers, "anna@example.org").expect("a profile");
        for (key, value) in [
            ("EmailAccountType", "<string>EmailTypeIMAP</string>"),
            ("IncomingMailServerPortNumber", "<integer>993</integer>"),
            ("OutgoingMailServerPortNumber", "<integer>587</integer>"),
        ] {
            let (_, rest) = profile.split_once(&format!("<key>{key}</key>")).expect(key);
            assert!(rest.trim_start().starts_with(value), "{key}: {profile}");
        }
        assert_eq!(document(&offers, "anna@example.org"), Some(profile));
        offers.servers.pop();
        assert_eq!(document(&offers, "anna@example.org"), None);
    }

    #[test]
    fn different_parts_yield_different_ids() {
        let (one, other) = (id(&["a", "b"]), id(&["ab"]));
        assert_ne!(one, other);
        assert_eq!(one.len(), 36);
    }
}
