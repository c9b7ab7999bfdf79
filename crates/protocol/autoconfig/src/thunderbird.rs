//! Thunderbird's autoconfig document, which other clients also read.

use crate::advertised::{AdvertisedServer, AdvertisedServers, Service, SocketType};
use crate::xml::Xml;

/// The placeholder that clients replace with the user's address.
const ADDRESS: &str = "%EMAILADDRESS%";

/// Returns the autoconfig document for a domain.
pub(crate) fn document(offers: &AdvertisedServers, domain: &str) -> String {
    let mut xml = Xml::new("");
    xml.within("clientConfig", &[("version", "1.1")], |xml| {
        xml.within("emailProvider", &[("id", domain)], |xml| {
            xml.leaf("domain", domain);
            xml.leaf("displayName", &offers.display_name);
            xml.leaf("displayShortName", &offers.display_name);
            for offer in offers.incoming() {
                server(xml, "incomingServer", offer);
            }
            for offer in offers.outgoing() {
                server(xml, "outgoingServer", offer);
            }
        });
    });
    xml.end()
}

fn server(xml: &mut Xml, tag: &str, offer: &AdvertisedServer) {
    let kind = match offer.service {
        Service::Imap => "imap",
        Service::Pop3 => "pop3",
        Service::Submission => "smtp",
        // The document has no entry for ManageSieve: clients try the incoming server.
        Service::ManageSieve => return,
    };
    xml.within(tag, &[("type", kind)], |xml| {
        xml.leaf("hostname", &offer.host);
        xml.leaf("port", &offer.port.to_string());
        xml.leaf(
            "socketType",
            match offer.socket_type {
                SocketType::Implicit => "SSL",
                SocketType::StartTls => "STARTTLS",
            },
        );
        xml.leaf("username", ADDRESS);
        xml.leaf("authentication", "password-cleartext");
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::advertised::example;

    #[test]
    fn lists_every_server_with_port() {
        let document = document(&example(), "example.org");
        let servers = document.matches("<incomingServer type=").count();
        assert_eq!((servers, document.matches("<outgoingServer").count()), (3, 1));
        let first = "<incomingServer type=\"imap\">\n      <hostname>mail.example.org</hostname>\n      \
                     <port>993</port>\n      <socketType>SSL</socketType>\n";
        assert!(document.contains(first), "{document}");
        assert!(document.contains("<displayName>Baker &amp; Sons</displayName>"), "{document}");
    }
}
