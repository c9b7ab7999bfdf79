//! The demo's banner: addresses, credentials and commands to paste into a shell.

use std::ffi::OsStr;
use std::fmt::Write;
use std::net::SocketAddr;
use std::path::Path;

use server::compose::addresses::Addresses;

use super::account::USER;

/// The web pages of a storage node.
#[derive(Clone, Copy, Default)]
pub struct Pages {
    pub status: Option<SocketAddr>,
    pub console: Option<SocketAddr>,
}

/// Returns the banner, which is the same at every start on one data directory.
pub fn banner(
    (addresses, pages): (&Addresses, Pages),
    password: &str,
    authority: Option<&Path>,
    data: &Path,
    warning: Option<&str>,
) -> String {
    let mut addresses = addresses.abridged();
    // Metrics come last, because few users need them.
    let metrics = Addresses {
        metrics: std::mem::take(&mut addresses.metrics),
        ..Addresses::default()
    };
    let mut text = addresses.lines();
    // Writing to a string cannot fail.
    let _ = writeln!(text, "user: {USER}\npassword: {password}");
    if let Some((address, authority)) = addresses.imaps.first().zip(authority) {
        // mutt understands the same quotes.
        let authority = host::shell::quoted(&authority.display().to_string());
        let _ = writeln!(text, "{}", curl(*address, password, &authority));
        let _ = writeln!(text, "{}", mutt(*address, password, &authority));
    }
    if let Some(address) = pages.console {
        let _ = writeln!(
            text,
            "console: https://{address}/console (log in as the user, or with a staff token)"
        );
        if let (Ok(program), Some(socket)) = (std::env::current_exe(), &addresses.admin_socket) {
            let [program, socket] = [&program, socket].map(|path| word(path.as_os_str()));
            let _ = writeln!(
                text,
                "staff token: {program} token add demo --role site-admin --socket {socket}"
            );
        }
    }
    if let Some(address) = pages.status {
        let _ = writeln!(text, "status page: http://{address}/status");
    }
    text.push_str(&metrics.lines());
    let _ = writeln!(
        text,
        "data: {} (change with --data-dir or FACTEUR_DATA_DIR)\nstop: Ctrl-C",
        data.display()
    );
    if let Some(warning) = warning {
        let _ = writeln!(text, "warning: {warning}");
    }
    text
}

fn curl(imaps: SocketAddr, password: &str, authority: &str) -> String {
    format!("curl --cacert {authority} --user '{USER}:{password}' 'imaps://{imaps}/INBOX;MAILINDEX=1'")
}

/// Ignores the user's muttrc, so that the command works on any machine.
fn mutt(imaps: SocketAddr, password: &str, authority: &str) -> String {
    format!(
        "mutt -n -F /dev/null -e \"set ssl_ca_certificates_file={authority} imap_user={USER} imap_pass={password} \
         folder=imaps://{imaps}/\" -f imaps://{imaps}/INBOX"
    )
}

/// Quotes a word for the shell if necessary.
pub fn word(word: &OsStr) -> String {
    host::shell::word(&word.to_string_lossy())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn banner_matches_the_docs() {
        let both = |port: u16| {
            vec![
                SocketAddr::from(([127, 0, 0, 1], port)),
                SocketAddr::from(([0; 8], port)),
            ]
        };
        let addresses = Addresses {
            imap: both(40_143),
            imaps: both(40_993),
            pop3s: both(40_995),
            managesieve: both(44_190),
            jmaps: both(40_443),
            lmtp: both(40_024),
            metrics: both(40_464),
            admin_socket: Some("/srv/demo/admin.sock".into()),
            ..Addresses::default()
        };
        let pages = Pages {
            status: addresses.metrics.first().copied(),
            console: Some(both(48_443)[0]),
        };
        let program = word(std::env::current_exe().expect("a path").as_os_str());
        let text = banner(
            (&addresses, pages),
            "secret",
            Some(Path::new("/srv/demo/tls/ca.pem")),
            Path::new("/srv/demo"),
            Some("slow"),
        );
        let expected = [
            "imap://127.0.0.1:40143",
            "imaps://127.0.0.1:40993",
            "pop3s://127.0.0.1:40995",
            "sieve://127.0.0.1:44190",
            "lmtp://127.0.0.1:40024",
            "jmap: https://127.0.0.1:40443/.well-known/jmap",
            "admin:///srv/demo/admin.sock",
            "user: demo@example.org",
            "password: secret",
            "curl --cacert '/srv/demo/tls/ca.pem' --user 'demo@example.org:secret' \
             'imaps://127.0.0.1:40993/INBOX;MAILINDEX=1'",
            "mutt -n -F /dev/null -e \"set ssl_ca_certificates_file='/srv/demo/tls/ca.pem' \
             imap_user=demo@example.org imap_pass=secret folder=imaps://127.0.0.1:40993/\" \
             -f imaps://127.0.0.1:40993/INBOX",
            "console: https://127.0.0.1:48443/console (log in as the user, or with a staff token)",
            &format!("staff token: {program} token add demo --role site-admin --socket /srv/demo/admin.sock"),
            "status page: http://127.0.0.1:40464/status",
            "metrics: http://127.0.0.1:40464/metrics",
            "data: /srv/demo (change with --data-dir or FACTEUR_DATA_DIR)",
            "stop: Ctrl-C",
            "warning: slow",
        ];
        assert_eq!(text.lines().collect::<Vec<_>>(), expected);
    }
}
