//! Verifiers of external credentials: OAuth access tokens and client certificates.

use std::sync::Arc;

use host::exit::{Exit, Failure, OrExit};
use http_client::HttpClient;
use log_lines::with_causes;
use mailstore::address::Address;
use mailstore::ports::ClientCertificate;
use oauth::{ConsoleClient, Issuer, Issuers};
use sasl::ExternalVerifiers;
use settings::{CertificateName, Settings};
use tls::{ClientCas, Clock, MailClient, PresentedCertificate};

use crate::options::logins;

/// Returns the OAuth issuers, if any are configured.
pub fn issuer(settings: &Settings) -> Result<Option<Arc<Issuers>>, Failure> {
    let Some(options) = logins::issuer(settings)? else {
        return Ok(None);
    };
    let oauth = &settings.oauth;
    let context = crate::options::file_context("oauth.ca_file", &oauth.ca_file);
    let tls = MailClient::pinning_file(&oauth.ca_file, Clock::system()).or_exit(Exit::Config, context)?;
    let client = Arc::new(HttpClient::new(&tls, oauth.response_bytes_max.as_usize(), oauth.timeout));
    let connect = |options| Issuer::new(options, Arc::clone(&client) as _, Clock::system());
    let domains = oauth.issuer_domains.iter();
    Ok(Some(Arc::new(Issuers {
        others: logins::other_issuers(settings, &options)?.into_iter().map(connect).collect(),
        console: console_client(settings, &options, Arc::clone(&client))?,
        main: connect(options),
        domains: domains.map(|pair| (pair.name.to_lowercase(), pair.value.clone())).collect(),
    })))
}

fn console_client(
    settings: &Settings,
    issuer: &oauth::IssuerOptions,
    transport: Arc<HttpClient>,
) -> Result<Option<ConsoleClient>, Failure> {
    let console = &settings.console;
    let Some(id) = console.client_id.clone() else {
        return Ok(None);
    };
    // A node that serves no console only verifies its tokens.
    let file = if console.enabled { console.client_secret_file.as_ref() } else { None };
    let secret = file.map(|file| crate::options::read_required_secret("console.client_secret_file", file));
    Ok(Some(ConsoleClient::new(id, secret.transpose()?, issuer, transport)))
}

/// Returns the verifiers of external credentials, using this issuer.
pub fn external_verifiers(
    settings: &Settings,
    issuer: Option<&Arc<Issuers>>,
) -> Result<ExternalVerifiers, Failure> {
    let file = settings.tls.client_ca_file.as_deref();
    let certificates = file.map(|file| {
        let context = crate::options::file_context("tls.client_ca_file", file);
        let authorities = ClientCas::load(file, Clock::system()).or_exit(Exit::Config, context)?;
        let name = settings.auth.certificate_name;
        Ok::<_, Failure>(Arc::new(ClientCertificateVerifier { authorities, name }) as _)
    });
    Ok(ExternalVerifiers {
        issuer: issuer.map(|issuer| Arc::clone(issuer) as _),
        certificates: certificates.transpose()?,
    })
}

/// Verifies client certificates and maps them to users.
struct ClientCertificateVerifier {
    authorities: ClientCas,
    name: CertificateName,
}

impl sasl::CertificateNames for ClientCertificateVerifier {
    fn users_of(&self, certificate: &ClientCertificate) -> Vec<Address> {
        let proof = PresentedCertificate {
            chain: certificate.chain.iter().map(|der| der.to_vec()).collect(),
            signed: certificate.signed.to_vec(),
            scheme: certificate.scheme,
            signature: certificate.signature.to_vec(),
        };
        let names = match self.authorities.verify(&proof) {
            Ok(names) => names,
            Err(error) => {
                tracing::info!(reason = with_causes(&error), "rejected a client certificate");
                return Vec::new();
            }
        };
        let names = match self.name {
            CertificateName::Email => names.addresses,
            CertificateName::CommonName => names.common_name.into_iter().collect(),
        };
        names.iter().filter_map(|name| Address::prepared(name)).collect()
    }
}
