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

/// What the demo prints. All but the token is the same at every start on one data directory.
pub struct Banner<'a> {
    pub addresses: &'a Addresses,
    pub pages: Pages,
    pub password: &'a str,
    /// The secret of a site administrator's token.
    pub token: Option<&'a str>,
    /// The file of the CA.
    pub authority: Option<&'a Path>,
    pub data: &'a Path,
    /// The directory that outgoing mail ends in.
    pub sink: Option<&'a Path>,
    pub warning: Option<&'a str>,
}

impl Banner<'_> {
    pub fn text(&self) -> String {
        let password = self.password;
        let mut addresses = self.addresses.abridged();
        // Metrics come last, because few users need them.
        let metrics = Addresses { metrics: std::mem::take(&mut addresses.metrics), ..Addresses::default() };
        let mut text = addresses.lines();
        // Writing to a string cannot fail.
        let _ = writeln!(text, "user: {USER}\npassword: {password}");
        if let Some((address, authority)) = addresses.imaps.first().zip(self.authority) {
            // mutt understands the same quotes.
            let authority = host::shell::quoted(&authority.display().to_string());
            let _ = writeln!(text, "{}", curl(*address, password, &authority));
            let _ = writeln!(text, "{}", mutt(*address, password, &authority));
        }
        if let Some(address) = self.pages.console {
            let _ = writeln!(text, "users' page: https://{address}/console#/me");
        }
        if let Some(address) = self.pages.status {
            let _ = writeln!(text, "status page: http://{address}/status");
        }
        text.push_str(&metrics.lines());
        if let Some(sink) = self.sink {
            let _ =
                writeln!(text, "outgoing mail: {} (forwards and vacation replies end here)", sink.display());
        }
        let _ = writeln!(
            text,
            "data: {} (change with --data-dir or FACTEUR_DATA_DIR)\nstop: Ctrl-C",
            self.data.display()
        );
        if let Some(warning) = self.warning {
            let _ = writeln!(text, "warning: {warning}");
        }
        text
    }

    /// Returns the line with the console's link, which ends the output, so that nobody misses it.
    pub fn console_line(&self) -> String {
        let line = |address| format!("\nconsole: {}\n", self.console_link(address));
        self.pages.console.map(line).unwrap_or_default()
    }

    /// Returns the link that logs in to a node's console.
    pub fn console_link(&self, address: SocketAddr) -> String {
        // A browser sends no fragment to the server, and the page removes the token from its history.
        let login = self.token.map(|token| format!("?token={token}")).unwrap_or_default();
        format!("https://{address}/console#/staff{login}")
    }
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
        let both =
            |port: u16| vec![SocketAddr::from(([127, 0, 0, 1], port)), SocketAddr::from(([0; 8], port))];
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
        let pages = Pages { status: addresses.metrics.first().copied(), console: Some(both(48_443)[0]) };
        let banner = Banner {
            addresses: &addresses,
            pages,
            password: "secret",
            token: Some("abc"),
            authority: Some(Path::new("/srv/demo/tls/ca.pem")),
            data: Path::new("/srv/demo"),
            sink: Some(Path::new("/srv/demo/outgoing")),
            warning: Some("slow"),
        };
        let text = banner.text() + &banner.console_line();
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
            "users' page: https://127.0.0.1:48443/console#/me",
            "status page: http://127.0.0.1:40464/status",
            "metrics: http://127.0.0.1:40464/metrics",
            "outgoing mail: /srv/demo/outgoing (forwards and vacation replies end here)",
            "data: /srv/demo (change with --data-dir or FACTEUR_DATA_DIR)",
            "stop: Ctrl-C",
            "warning: slow",
            "",
            "console: https://127.0.0.1:48443/console#/staff?token=abc",
        ];
        assert_eq!(text.lines().collect::<Vec<_>>(), expected);
    }
}
