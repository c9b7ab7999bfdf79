//! What a storage node with the CA key gives to others: invitations, the credentials of new machines, and renewals.
//!
//! A renewal signs the same subject and the same public key again, so it can give its caller nothing that it did not have.

use std::time::Duration;

use host::exit::{Exit, Failure, OrExit};
use rpc::{JoinFile, RenewRequest, Renewal};
use tls::pki::{Subject, Validity};
use tls::{CertificatePem, LocalCa, NodeName, PeerIdentity, Role, TrustedCas};

use super::fetching::is_first;
use super::{Certificates, SERVER_STEM, stem};
use crate::cluster_keys::ClusterKeys;

impl Certificates {
    /// Returns `ca.pem`, and the certificate and key of the invitation with this ID. Blocks.
    ///
    /// # Errors
    ///
    /// Fails without the CA key.
    pub fn invitation(&self, id: NodeName, lasts: Duration) -> Result<(String, CertificatePem), Failure> {
        let identity = PeerIdentity { role: Role::Invited, node: id };
        let validity = Validity { issued: self.inner.clock.now(), lasts };
        let issued = self
            .issuer()?
            .authority()
            .issue_role(&identity, validity)
            .or_exit(Exit::Software, "invitation")?;
        Ok((self.inner.files.trusted()?.pem().to_owned(), issued))
    }

    /// Returns the files of a new storage node's `tls.ca_dir`. Blocks.
    ///
    /// # Errors
    ///
    /// Fails without the CA key.
    pub fn storage_credentials(&self) -> Result<Vec<JoinFile>, Failure> {
        let key = self.issuer()?.authority().to_pem().key;
        let secret = ClusterKeys::path(&self.inner.files.directory);
        Ok(vec![
            file("ca.pem", self.inner.files.trusted()?.pem()),
            file("ca.key", key.as_bytes()),
            file(
                "cluster.secret",
                host::bounded_file::read(&secret, host::bounded_file::SECRET_BYTES_MAX)
                    .or_exit(Exit::Io, secret.display())?,
            ),
        ])
    }

    /// Returns the file stems of a mail host's certificates, in the order of the keys for [`Self::mail_host_credentials`].
    pub fn mail_host_stems(name: &NodeName) -> [String; 3] {
        mail_host_subjects(name).map(|(stem, _)| stem)
    }

    /// Returns `ca.pem`, and the certificates for a new mail host's keys. Blocks.
    ///
    /// # Errors
    ///
    /// Fails without the CA key, or if a public key is missing or malformed.
    pub fn mail_host_credentials(
        &self,
        name: &NodeName,
        public_keys: &[impl AsRef<[u8]>],
    ) -> Result<Vec<JoinFile>, Failure> {
        let issuer = self.issuer()?;
        let subjects = mail_host_subjects(name);
        if public_keys.len() != subjects.len() {
            return Err(Failure::new(
                Exit::Data,
                "a mail host needs one public key for each of its certificates",
            ));
        }
        let mut files = vec![file("ca.pem", self.inner.files.trusted()?.pem())];
        for ((stem, subject), key) in subjects.iter().zip(public_keys) {
            let certificate =
                issuer.certify(subject, key.as_ref(), self.inner.clock.now()).or_exit(Exit::Data, stem)?;
            files.push(file(&format!("{stem}.pem"), certificate));
        }
        Ok(files)
    }

    /// Answers the request of a process that has authenticated as `caller`. The answer is empty without the CA key. Blocks.
    ///
    /// # Errors
    ///
    /// Fails if `ca.pem` cannot be read, a certificate cannot be signed, or another than a storage node asks for the new CA's key.
    pub fn renew_for(&self, caller: &PeerIdentity, request: &RenewRequest) -> Result<Renewal, Failure> {
        let Some(issuer) = self.authority_now() else {
            return Ok(Renewal::default());
        };
        let trusted = self.inner.files.trusted()?;
        let now = self.inner.clock.now();
        let mut renewal = Renewal { authorities: Some(trusted.pem().to_owned()), ..Renewal::default() };
        if let Some(proof) = &request.key_proof {
            let expected = Subject::Process(PeerIdentity { role: Role::Invited, node: caller.node.clone() });
            let has_outgoing_key = trusted
                .verify(proof, now)
                .is_ok_and(|proof| proof.subject == expected && proof.has_outgoing_issuer);
            if !has_outgoing_key || !is_first(&issuer, &trusted) {
                return Ok(renewal);
            }
            // Only a storage node's name is checked against the members. A removed node could call as a proxy of any name.
            if caller.role != Role::Storage {
                return Err(Failure::new(
                    Exit::Config,
                    "only storage nodes get the key of a new CA; remove ca.key from this process's `tls.ca_dir` and restart it, \
                     or copy the new key there",
                ));
            }
            renewal.ca_key = Some(issuer.authority().to_pem().key.to_string());
            return Ok(renewal);
        }
        // A certificate that does not verify is expired, or another issuer's.
        for old in request.certificates.iter().filter_map(|pem| trusted.verify(pem, now).ok()) {
            if may_renew(caller, &old.subject)
                && issuer.should_renew(&old, now).or_exit(Exit::Software, "renewal")?
            {
                let renewed =
                    issuer.certify(&old.subject, &old.public_key, now).or_exit(Exit::Data, "renewal")?;
                renewal.certificates.push(renewed);
            }
        }
        Ok(renewal)
    }

    /// Returns whether the process that sent a request has taken the same step of a CA rotation as this one. Blocks.
    ///
    /// # Errors
    ///
    /// Fails if `ca.pem` cannot be read.
    pub fn has_caught_up(&self, request: &RenewRequest) -> Result<bool, Failure> {
        let trusted = self.inner.files.trusted()?;
        let now = self.inner.clock.now();
        let is_outgoing =
            |pem: &String| trusted.verify(pem, now).is_ok_and(|found| found.has_outgoing_issuer);
        Ok(TrustedCas::parse(&request.authorities).is_ok_and(|theirs| !trusted.is_ahead_of(&theirs))
            && !request.certificates.iter().any(is_outgoing))
    }

    fn issuer(&self) -> Result<LocalCa, Failure> {
        self.authority_now().ok_or_else(|| {
            let directory = self.inner.files.directory.display();
            Failure::new(
                Exit::Config,
                format!("this storage node has no usable ca.key in {directory}; invite on a node that has, or put the key there"),
            )
        })
    }
}

/// A storage certificate is renewed only over a connection that has proved the node's membership.
fn may_renew(caller: &PeerIdentity, subject: &Subject) -> bool {
    match subject {
        Subject::MailServer(_) => true,
        Subject::Process(identity) => match identity.role {
            Role::Proxy | Role::Lmtp => identity.node == caller.node,
            Role::Storage => identity == caller,
            Role::Admin | Role::Invited => false,
        },
    }
}

fn mail_host_subjects(name: &NodeName) -> [(String, Subject); 3] {
    let [proxy, lmtp] = [Role::Proxy, Role::Lmtp].map(|role| {
        let identity = PeerIdentity { role, node: name.clone() };
        (stem(&identity), Subject::Process(identity))
    });
    [proxy, lmtp, (SERVER_STEM.to_owned(), Subject::mail_server(name.as_str()))]
}

fn file(name: &str, content: impl AsRef<[u8]>) -> JoinFile {
    JoinFile { name: name.to_owned(), content: content.as_ref().to_vec().into() }
}
