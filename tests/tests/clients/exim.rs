//! Exim with the shipped configuration. Its Debian package conflicts with Postfix, so `.ci/install` only unpacks it.

use std::net::{SocketAddr, TcpStream};
use std::os::unix::fs::chown;
use std::process::Command;

use cluster_tests::ports::free_address;
use cluster_tests::process::Process;
use cluster_tests::server::{Access, PASSWORD};
use cluster_tests::services::Services;
use cluster_tests::{Program, Scratch, binary, wait};

use crate::postfix::arrived;

const AUTHENTICATORS: &str = include_str!("../../../deploy/exim/authenticators");
const ROUTERS: &str = include_str!("../../../deploy/exim/routers");
const TRANSPORTS: &str = include_str!("../../../deploy/exim/transports");
/// The ACL condition that `ROUTERS` recommends.
const VERIFICATION: &str = "verify = recipient/callout=30s,defer_ok,no_cache";

/// Exim's user, as the package's scripts would create it.
const USER: (&str, u32) = ("Debian-exim", 2525);

/// Starts Exim with its user and libraries in place: `$0` is the unpacked package, `$1` the directory of this test's
/// files.
const START: &str = r#"
mount --bind "$1/passwd" /etc/passwd
mount --bind "$1/group" /etc/group
export LD_LIBRARY_PATH=$(echo "$0"/usr/lib "$0"/usr/lib/*-linux-gnu | tr ' ' :)
exec "$0/usr/sbin/exim4" -C "$1/exim.conf" -bdf -oX "$2"
"#;

/// Starts Exim in front of a server, and returns its SMTP address.
fn exim(scratch: &Scratch, access: &Access, sasl: SocketAddr) -> (Process, SocketAddr) {
    let package = binary::repository().join("target/exim");
    assert!(package.exists(), "`bash .ci/install` unpacks Exim");
    let (name, number) = USER;
    for (file, entry) in [
        ("passwd", format!("{name}:x:{number}:{number}::/:/bin/false\n")),
        ("group", format!("{name}:x:{number}:\n")),
    ] {
        let known = std::fs::read_to_string(format!("/etc/{file}")).expect("the machine's users");
        let _users = scratch.file(file, known + &entry);
    }
    let spool = scratch.folder("spool");
    chown(&spool, Some(number), Some(number)).expect("root, to start Exim");
    let substitute = |text: &str, pattern: &str, other: String| {
        assert!(text.contains(pattern), "no {pattern} in {text}");
        text.replace(pattern, &other)
    };
    let authenticators = substitute(AUTHENTICATORS, "127.0.0.1 7725", format!("127.0.0.1 {}", sasl.port()));
    let transports = substitute(TRANSPORTS, "port = 24", format!("port = {}", access.lmtp.port()));
    assert!(ROUTERS.contains(VERIFICATION), "{ROUTERS}");
    let rules = format!(
        "primary_hostname = mx.example.org\nspool_directory = {spool}\nlog_file_path = {spool}/%slog\n\
         keep_environment =\ndeliver_drop_privilege\ntls_advertise_hosts = *\ntls_certificate = {certificate}\n\
         tls_privatekey = {key}\nacl_smtp_rcpt = recipients\nbegin acl\nrecipients:\n  accept authenticated = *\n  \
         accept {VERIFICATION}\nbegin authenticators\n{authenticators}\nbegin routers\n{ROUTERS}\n\
         begin transports\n{transports}",
        spool = spool.display(),
        certificate = access.certificates.certificate.display(),
        key = access.certificates.key.display(),
    );
    let _rules = scratch.file("exim.conf", rules);
    let address = free_address();
    let mut command = Command::new("unshare");
    command.args(["--mount", "--propagation=private", "sh", "-ec", START]);
    command.arg(package).arg(scratch.path()).arg(address.to_string());
    let process = Process::start(&mut command, &scratch.join("exim.log"));
    wait::until("Exim", || TcpStream::connect(address).ok());
    (process, address)
}

/// Returns the SMTP transcript of a submission attempt.
fn log_in(exim: SocketAddr, access: &Access, mechanism: &str, password: &str) -> String {
    let ended = Program::new("swaks")
        .arguments(["--server", &exim.to_string(), "--tls", "--quit-after", "RCPT"])
        .arguments(["--from", &access.user, "--to", "ada@example.net"])
        .arguments(["--auth", mechanism, "--auth-user", &access.user])
        .arguments(["--auth-password", password])
        .run();
    ended.text()
}

fn check_submission(exim: SocketAddr, access: &Access) {
    for mechanism in ["PLAIN", "LOGIN"] {
        let transcript = log_in(exim, access, mechanism, PASSWORD);
        assert!(transcript.contains("<~  235 ") && transcript.contains("<~  250 Accepted"), "{transcript}");
        let transcript = log_in(exim, access, mechanism, "wrong");
        assert!(transcript.contains("<~* 535 "), "{transcript}");
    }
}

fn check_delivery(exim: SocketAddr, access: &Access) {
    let send = |recipient: &str| {
        Program::new("swaks")
            .arguments(["--server", &exim.to_string(), "--from", "ada@example.net"])
            .arguments(["--to", recipient, "--header", "Subject: By Exim"])
            .run()
    };
    let refused = send("nobody@example.org");
    assert!(refused.text().contains("<** 550"), "{refused}");
    let taken = send(&access.user);
    assert!(taken.status.success(), "{taken}");
    arrived(access, &access.user, "Subject: By Exim");
}

/// Checks submission and delivery.
pub fn check_submission_and_delivery(access: &Access, services: Services) {
    let scratch = Scratch::new();
    let (_exim, address) = exim(&scratch, access, services.mta_listeners.sasl);
    check_submission(address, access);
    check_delivery(address, access);
}

#[test]
fn submission_accepts_imap_password() {
    let (mut server, services) = Services::start();
    let access = server.access().clone();
    let scratch = Scratch::new();
    let (_exim, address) = exim(&scratch, &access, services.mta_listeners.sasl);
    check_submission(address, &access);
    // A server outage is a temporary failure, so clients do not prompt for a new password.
    server.kill();
    let transcript = log_in(address, &access, "PLAIN", PASSWORD);
    assert!(transcript.contains("<~* 435 "), "{transcript}");
}

#[test]
fn delivers_mail_and_rejects_unknown_recipient_at_rcpt() {
    let (server, services) = Services::start();
    let access = server.access();
    let scratch = Scratch::new();
    let (_exim, address) = exim(&scratch, access, services.mta_listeners.sasl);
    check_delivery(address, access);
}
