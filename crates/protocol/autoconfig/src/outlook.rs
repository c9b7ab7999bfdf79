//! Outlook Autodiscover, in its plain XML form.

use crate::advertised::{AdvertisedServer, AdvertisedServers, Service, SocketType};
use crate::xml::{Xml, text_in};

const RESPONSE: &str = "http://schemas.microsoft.com/exchange/autodiscover/responseschema/2006";
const SETTINGS: &str = "http://schemas.microsoft.com/exchange/autodiscover/outlook/responseschema/2006a";

/// Extracts the email address from an Autodiscover request.
pub(crate) fn address_in(request: &str) -> Option<String> {
    text_in(request, "EMailAddress")
}

/// Returns the Autodiscover response for an address.
pub(crate) fn document(offers: &AdvertisedServers, address: &str) -> String {
    let mut xml = Xml::new("");
    xml.within("Autodiscover", &[("xmlns", RESPONSE)], |xml| {
        xml.within("Response", &[("xmlns", SETTINGS)], |xml| {
            xml.within("User", &[], |xml| xml.leaf("DisplayName", address));
            xml.within("Account", &[], |xml| {
                xml.leaf("AccountType", "email");
                xml.leaf("Action", "settings");
                for offer in offers.incoming().chain(offers.outgoing()) {
                    protocol(xml, offer, address);
                }
            });
        });
    });
    xml.end()
}

fn protocol(xml: &mut Xml, offer: &AdvertisedServer, address: &str) {
    let kind = match offer.service {
        Service::Imap => "IMAP",
        Service::Pop3 => "POP3",
        Service::Submission => "SMTP",
        Service::ManageSieve => return,
    };
    xml.within("Protocol", &[], |xml| {
        xml.leaf("Type", kind);
        xml.leaf("Server", &offer.host);
        xml.leaf("Port", &offer.port.to_string());
        xml.leaf("DomainRequired", "off");
        xml.leaf("LoginName", address);
        xml.leaf("SPA", "off");
        xml.leaf("SSL", "on");
        xml.leaf(
            "Encryption",
            match offer.socket_type {
                SocketType::Implicit => "SSL",
                SocketType::StartTls => "TLS",
            },
        );
        xml.leaf("AuthRequired", "on");
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::advertised::example;

    #[test]
    fn request_address_becomes_login_name() {
        let request = "<Autodiscover><Request><EMailAddress>a&amp;b@example.org</EMailAddress></Request></Autodiscover>";
        let address = address_in(request).expect("an address");
        assert_eq!(address, "a&b@example.org");
        let document = document(&example(), &address);
        assert_eq!(document.matches("<LoginName>a&amp;b@example.org</LoginName>").count(), 4);
        assert!(document.contains("<Type>SMTP</Type>"), "{document}");
    }
}
