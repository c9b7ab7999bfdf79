//! A cluster's certificates through the years, with a clock that the tests move.

use std::fs;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{SystemTime, UNIX_EPOCH};

use rpc::{JoinFile, RenewRequest};
use tempfile::TempDir;
use tls::pki::{CertificateAuthority, NewKey, Subject, Validity};
use tls::{ExpectedPeer, TrustedCas};

use super::*;

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const DEADLINE: Duration = Duration::from_secs(10);

struct Process {
    certificates: Certificates,
    tls: Arc<ClusterTls>,
}

struct Cluster {
    root: TempDir,
    day: Arc<AtomicU32>,
    /// The first is the inviter.
    processes: Vec<Process>,
}

fn identity(text: &str) -> PeerIdentity {
    format!("facteur://{text}").parse().expect("an identity")
}

impl Cluster {
    /// Returns the inviter, two invited storage nodes, one that was set up without the CA key, and two mail hosts. The CA directories
    /// of `node-3` and `mail-2` are read-only.
    fn new() -> Self {
        tls::init();
        let mut cluster = Self {
            root: tempfile::tempdir().expect("a directory"),
            day: Arc::default(),
            processes: Vec::new(),
        };
        cluster.processes.push(cluster.start("storage/node-1"));
        cluster.inviter().keys().expect("a secret");
        for name in ["node-2", "node-3"] {
            cluster.install(name, cluster.inviter().storage_credentials().expect("credentials"));
            cluster.processes.push(cluster.start(&format!("storage/{name}")));
        }
        let by_hand = LocalCa::load(&cluster.directory("node-1")).expect("the CA");
        by_hand.role_certificate(&identity("storage/node-4"), cluster.now()).expect("issued");
        let copy = |name: &str| JoinFile {
            name: name.to_owned(),
            content: fs::read(cluster.directory("node-1").join(name)).expect("read").into(),
        };
        cluster.install("node-4", ["ca.pem", "storage-node-4.pem", "storage-node-4.key"].map(copy).into());
        cluster.processes.push(cluster.start("storage/node-4"));
        for name in ["mail-1", "mail-2"] {
            cluster.processes.push(cluster.join_mail_host(name));
        }
        cluster
    }

    fn now(&self) -> SystemTime {
        UNIX_EPOCH + DAY * (20_000 + self.day.load(Ordering::Relaxed))
    }

    fn inviter(&self) -> &Certificates {
        &self.processes[0].certificates
    }

    fn directory(&self, name: &str) -> PathBuf {
        self.root.path().join(name).join("tls")
    }

    fn install(&self, name: &str, files: Vec<JoinFile>) {
        fs::create_dir_all(self.directory(name)).expect("made");
        for file in files {
            fs::write(self.directory(name).join(file.name), file.content).expect("written");
        }
    }

    fn join_mail_host(&self, name: &str) -> Process {
        let node: NodeName = name.parse().expect("a name");
        let keys = [(); 3].map(|()| NewKey::generate().expect("a key"));
        let public: Vec<_> = keys.iter().map(|key| key.public.clone()).collect();
        let mut files = self.inviter().mail_host_credentials(&node, &public).expect("credentials");
        assert!(
            files.iter().all(|file| file.content.starts_with(b"-----BEGIN CERTIFICATE")),
            "no key and no secret"
        );
        for (stem, key) in Certificates::mail_host_stems(&node).iter().zip(&keys) {
            files.push(JoinFile { name: format!("{stem}.key"), content: key.private.to_string().into() });
        }
        self.install(name, files);
        self.start(&format!("proxy/{name}"))
    }

    fn start(&self, who: &str) -> Process {
        let PeerIdentity { role, node } = identity(who);
        let mut files = CaFiles::new("tls".as_ref(), &self.root.path().join(node.as_str()));
        files.is_writable = !["node-3", "mail-2"].contains(&node.as_str());
        let day = Arc::clone(&self.day);
        let clock = Clock::new(move || UNIX_EPOCH + DAY * (20_000 + day.load(Ordering::Relaxed)));
        let certificates =
            Certificates::with_files(&Settings::default(), files, false, clock).expect("opened");
        if role == Role::Proxy {
            certificates.cluster(Role::Lmtp, &node).expect("a certificate");
            certificates.mail_server(node.as_str()).expect("a certificate");
        }
        Process { tls: certificates.cluster(role, &node).expect("a certificate"), certificates }
    }

    fn restart_all(&mut self) {
        let names: Vec<_> = self.processes.iter().map(|process| process.tls.identity()).collect();
        self.processes = names.iter().map(|who| self.start(&format!("{}/{}", who.role, who.node))).collect();
    }

    /// Lets each process ask each storage node, and checks that every such call can connect.
    async fn exchange(&self) {
        for caller in &self.processes {
            caller.certificates.poll();
        }
        for caller in &self.processes {
            let who = caller.tls.identity();
            for node in self.processes.iter().filter(|node| node.tls.identity().role == Role::Storage) {
                assert!(
                    connects(caller, node).await,
                    "{who} calls {} on day {:?}",
                    node.tls.identity(),
                    self.day
                );
                let request = caller.certificates.renew_request(&who.node).expect("a request");
                caller
                    .certificates
                    .accept(node.certificates.renew_for(&who, &request).expect("an answer"))
                    .expect("stored");
            }
            assert!(!caller.certificates.first_to_expire().expect("a certificate").is_overdue, "{who}");
            assert_eq!(caller.certificates.rejected_files(), [""; 0], "{who}");
        }
    }

    fn lagging(&self) -> usize {
        let is_behind = |process: &&Process| {
            let request =
                process.certificates.renew_request(&process.tls.identity().node).expect("a request");
            !self.inviter().has_caught_up(&request).expect("an answer")
        };
        self.processes.iter().filter(is_behind).count()
    }
}

async fn connects(caller: &Process, node: &Process) -> bool {
    let (near, far) = tokio::io::duplex(64 * 1024);
    let expected = ExpectedPeer { role: Role::Storage, node: None };
    let (called, accepted) = tokio::join!(
        caller.tls.connect(near, "there:7700", &expected, DEADLINE),
        node.tls.accept(far, SocketAddr::from(([192, 0, 2, 1], 50_000)), DEADLINE)
    );
    called.is_ok() && accepted.is_ok()
}

#[tokio::test]
async fn untouched_cluster_runs_for_three_years_and_a_host_that_was_off_joins_again() {
    let mut cluster = Cluster::new();
    let installed = fs::read(cluster.directory("mail-2").join("proxy-mail-2.pem")).expect("read");
    let off = cluster.join_mail_host("mail-3");
    for day in (0..=1_120).step_by(70) {
        cluster.day.store(day, Ordering::Relaxed);
        cluster.exchange().await;
        if day == 420 {
            assert!(!connects(&off, &cluster.processes[0]).await);
            let who = off.tls.identity();
            let request = off.certificates.renew_request(&who.node).expect("a request");
            assert!(cluster.inviter().renew_for(&who, &request).expect("an answer").certificates.is_empty());
            cluster.processes.push(cluster.join_mail_host("mail-3"));
            cluster.restart_all();
        }
    }
    assert_eq!(fs::read(cluster.directory("mail-2").join("proxy-mail-2.pem")).expect("read"), installed);
}

#[tokio::test]
async fn rotation_on_one_node_reaches_every_process() {
    let mut cluster = Cluster::new();
    let stolen = cluster.join_mail_host("mail-3");
    let directory = cluster.directory("node-1");
    for step in ["prepare", "activate", "retire"] {
        match step {
            "prepare" => LocalCa::prepare_successor(&directory, cluster.now()),
            "activate" => LocalCa::activate_successor(&directory),
            _ => LocalCa::retire_predecessors(&directory, cluster.now()).map(drop),
        }
        .expect(step);
        assert_eq!(cluster.lagging(), 5, "{step}");
        cluster.exchange().await;
        cluster.exchange().await;
        assert_eq!(cluster.lagging(), 0, "{step}");
        cluster.restart_all();
    }
    cluster.exchange().await;
    assert!(cluster.processes.iter().all(|process| process.tls.authorities() == 1));
    assert!(!connects(&stolen, &cluster.processes[0]).await);
    let issues = cluster.processes.iter().map(|process| process.certificates.storage_credentials().is_ok());
    assert_eq!(issues.collect::<Vec<_>>(), [true, true, true, false, false, false]);
}

#[test]
fn renewal_changes_no_name_or_role_and_gives_the_key_only_to_storage_nodes_that_had_it() {
    let cluster = Cluster::new();
    let directory = cluster.directory("node-1");
    let validity = Validity { issued: cluster.now(), lasts: DAY };
    let own = LocalCa::load(&directory).expect("the CA");
    let foreign = CertificateAuthority::create("cert-manager", validity).expect("a CA");
    let issue =
        |by: &CertificateAuthority, who| by.issue_role(&identity(who), validity).expect("issued").chain;
    LocalCa::prepare_successor(&directory, cluster.now()).expect("prepared");
    LocalCa::activate_successor(&directory).expect("activated");
    let authorities = fs::read_to_string(directory.join("ca.pem")).expect("read") + foreign.certificate_pem();
    fs::write(directory.join("ca.pem"), &authorities).expect("written");
    let trusted = TrustedCas::parse(&authorities).expect("valid");
    let caller = identity("proxy/mail-1");

    let subjects = ["proxy/mail-1", "proxy/mail-2", "storage/mail-1", "admin/mail-1", "invited/mail-1"];
    let mut certificates = subjects.map(|who| issue(own.authority(), who)).to_vec();
    certificates.push(issue(&foreign, "lmtp/mail-1"));
    let mut request = RenewRequest { authorities, certificates, key_proof: None };
    let renewal = cluster.inviter().renew_for(&caller, &request).expect("an answer");
    assert_eq!((renewal.certificates.len(), renewal.ca_key.is_some()), (1, false));
    let [old, new] = [&request.certificates[0], &renewal.certificates[0]]
        .map(|pem| trusted.verify(pem, cluster.now()).expect("valid"));
    assert_eq!((new.subject, new.public_key), (Subject::Process(caller.clone()), old.public_key));

    request.key_proof = Some(issue(own.authority(), "invited/mail-1"));
    let refusal = cluster.inviter().renew_for(&caller, &request).map(drop).expect_err("refused");
    assert!(refusal.lines()[0].starts_with("only storage nodes"), "{:?}", refusal.lines());

    let caller = identity("storage/node-2");
    for (proof, is_accepted) in [
        (issue(own.authority(), "storage/node-2"), false),
        (issue(own.authority(), "invited/node-3"), false),
        (issue(&foreign, "invited/node-2"), false),
        (issue(own.authority(), "invited/node-2"), true),
    ] {
        request.key_proof = Some(proof);
        assert_eq!(
            cluster.inviter().renew_for(&caller, &request).expect("an answer").ca_key.is_some(),
            is_accepted
        );
    }
}
