//! Accounts whose line in a passwd-file has another name than their address.

use serde_json::json;

use super::*;

const ANNA: &str = "anna@example.org";
const RENAMED: &str = "anna.berg@example.org";
/// The password of [`HASH`].
const SECRET: &str = "Hello world!";

struct Site {
    server: Server,
    scratch: Scratch,
}

impl Site {
    fn start() -> Self {
        let scratch = Scratch::new();
        let file = scratch.file("users", "# Nobody.\n");
        let options = with_source("passwd-file").set("identity", "passwd_file", &quoted(&file));
        let server = Server::start_with(options);
        Self { server, scratch }
    }

    /// Leaves one line in the file, with this name and these fields.
    fn write(&self, name: &str, fields: &str) {
        let next = self.scratch.file("users.new", format!("{name}:{HASH}::::::{fields}\n"));
        std::fs::rename(next, self.scratch.join("users")).expect("replaced");
    }

    /// Returns the reply code for a message.
    fn deliver(&self, recipient: &str) -> String {
        deliver(&self.server, recipient).chars().take(3).collect()
    }

    fn login_names(&self, account: &str) -> serde_json::Value {
        self.server.admin_json(&["account", "show", account])["login_names"].clone()
    }
}

#[test]
fn only_the_mail_of_a_leaver_bounces() {
    let site = Site::start();
    site.write("web12p1", "user=anna@example.org");
    assert_eq!(site.deliver(ANNA), "250", "before the first login");

    site.server.admin_ok(&["account", "rename", ANNA, RENAMED]);
    assert_eq!(site.deliver(RENAMED), "451", "the file has the former address");
    assert_eq!(site.deliver(ANNA), "451");
    assert_eq!(login(&site.server, "web12p1", SECRET), "UNAVAILABLE");
    site.write("web14p1", "user=anna@example.org");
    assert_eq!(site.deliver(RENAMED), "451", "and another name");
    site.write("web12p1", "user=anna.berg@example.org");
    assert_eq!(site.deliver(RENAMED), "250");

    site.write("web13p1", "user=anna.berg@example.org");
    assert_eq!(site.deliver(RENAMED), "250", "the file has another name");
    assert_eq!(messages_of(&site.server, "web13p1", SECRET), 3);
    assert_eq!(site.login_names(RENAMED), json!(["web13p1"]));

    site.write("web13p1", "user=anna@example.org");
    assert_eq!(site.deliver(RENAMED), "451", "only the file has the new address");
    site.server.admin_ok(&["account", "rename", RENAMED, ANNA]);
    assert_eq!(site.deliver(ANNA), "250");
    assert_eq!(messages_of(&site.server, "web13p1", SECRET), 4);

    site.write("ben@example.org", "");
    assert_eq!(site.deliver(ANNA), "451", "she may only have a new address");
    site.server.admin_ok(&["account", "remove", ANNA]);
    assert_eq!(site.deliver(ANNA), "550");
}

#[test]
fn account_with_a_stable_id_follows_its_login_name_to_a_new_address() {
    let site = Site::start();
    site.write("web12p1", "user=anna@example.org stable_id=1");
    assert_eq!(messages_of(&site.server, "web12p1", SECRET), 0);
    site.write("web12p1", "user=anna.berg@example.org stable_id=1");
    assert_eq!(site.deliver(RENAMED), "250");
    site.write("web12p1", "user=anna@example.org stable_id=1");
    assert_eq!(site.deliver(RENAMED), "250", "this message renames the account");
    assert_eq!(site.login_names(ANNA), json!(["web12p1"]));
    assert_eq!(messages_of(&site.server, "web12p1", SECRET), 2);

    site.write("web12p1", "user=ben@example.org stable_id=2");
    assert_eq!(site.deliver(ANNA), "550");
}

#[test]
fn account_with_a_local_password_is_linked_again() {
    let site = Site::start();
    site.write("web12p1", "user=anna@example.org");
    assert_eq!(messages_of(&site.server, "web12p1", SECRET), 0);
    let link = ["account", "passwd", ANNA, "--from-source"];
    for naming in [&[][..], &["--login-name", "web12p1"][..]] {
        site.server.admin_ok(&["account", "passwd", ANNA, "--hash", HASH]);
        assert!(site.login_names(ANNA).is_null());
        site.server.admin_ok(&[&link[..], naming].concat());
        let shown = site.server.admin_ok(&["account", "show", ANNA]);
        assert!(shown.contains("Login names") && shown.contains("web12p1"), "{shown}");
    }
    let wrong = [&link[..], &["--login-name", "web13p1"][..]].concat();
    let refused = site.server.administer(&wrong, "");
    assert!(refused.errors.contains("under the login name web13p1"), "{refused}");

    site.write("ben@example.org", "");
    assert_eq!(site.deliver(ANNA), "451");
}
