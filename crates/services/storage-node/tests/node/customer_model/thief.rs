//! A thief sets up a random part of all that a password allows, and a help desk secures the account.

use std::collections::BTreeSet;
use std::time::Duration;

use admin_access::Authority;
use bytes::Bytes;
use mailstore::forwarding::Forward;
use mailstore::imapsieve_event::IMAPSIEVE_SCRIPT_ENTRY;
use mailstore::login::{AppPasswordName, Protocols};
use mailstore::ports::{
    AccountSelector, Administration, Caller, ForwardingAdministration, Mail, ScriptAdministration,
    SecretChange, SupportAdministration,
};
use mailstore::support::{IDENTITIES_ENTRY, InventoryItem, InventoryKind as Kind};
use mailstore::urlauth::{UrlAuth, UrlAuthAudience};
use simulation::{Random, Session, log_in};
use topology::AdminRole;

use crate::customers::Site;
use crate::filtering::{activate, deliver_to, put};
use crate::forwards::vacation;
use crate::help_desk::site;
use crate::sharing_fixture::ImapClient;
use crate::support::{PASSWORD, by_address, inbox, mail, no_flags, seed_count, uid};
use crate::teams::{ANNA, BEN, OUTSIDE, targets};

const WAYS: [Kind; 9] = [
    Kind::QueuedMail,
    Kind::AppPassword,
    Kind::Forward,
    Kind::Vacation,
    Kind::ActiveScript,
    Kind::ImapsieveScript,
    Kind::Grant,
    Kind::UrlauthKey,
    Kind::Identity,
];
const NEW_PASSWORD: &str = "only Anna knows this one";

/// Ben, who has Anna's password.
struct Thief<'a> {
    site: &'a Site,
    client: ImapClient,
    session: Session,
    passwords: Vec<String>,
    token: Bytes,
}

fn link() -> UrlAuth {
    let audience = UrlAuthAudience::AnyAuthenticated;
    UrlAuth {
        text: "imap://".to_owned(),
        mailbox: inbox(),
        uid_validity: None,
        uid: uid(1),
        expires: None,
        audience,
    }
}

impl Thief<'_> {
    async fn set_up(&mut self, way: Kind) {
        let id = self.session.caller.owner;
        let (portal, account) = (self.site.guard(Authority::Owner(id)), &AccountSelector::Id(id));
        let forward = Forward { targets: targets(&[OUTSIDE]), keeps_copy: false };
        let redirect = format!("require \"copy\"; redirect :copy \"{OUTSIDE}\";");
        match way {
            Kind::QueuedMail => {
                self.site.smarthost.set_down(true);
                portal.forward_set(account, forward).await.expect("set");
                deliver_to(&self.site.world, ANNA, 1, &mail("Held", "text")).await;
                portal.forward_set(account, Forward::default()).await.expect("cleared");
            }
            Kind::AppPassword => {
                let name = AppPasswordName::parse("phone").expect("a name");
                self.passwords.push(
                    portal.app_password_add(account, name, Protocols::ALL).await.expect("added").to_string(),
                );
            }
            Kind::Forward => portal.forward_set(account, forward).await.expect("set"),
            Kind::Vacation => {
                portal.vacation_set(account, Some(vacation("New bank", "Pay there"))).await.expect("set")
            }
            Kind::ActiveScript => activate(&mut self.session, &redirect).await,
            Kind::ImapsieveScript => {
                put(&mut self.session, "hidden", &redirect).await;
                self.client.ok(&format!("SETMETADATA INBOX ({IMAPSIEVE_SCRIPT_ENTRY} \"hidden\")")).await;
            }
            Kind::Grant => drop(self.client.ok(&format!("SETACL INBOX {BEN} lr")).await),
            Kind::UrlauthKey => {
                self.token =
                    self.site.router.sign_urlauth(&self.session.caller, &link()).await.expect("signed")
            }
            _ => {
                let identities = format!(r#"{{"a":{{"bcc":[{{"email":"{OUTSIDE}"}}]}}}}"#);
                self.client.ok(&format!("SETMETADATA \"\" ({IDENTITIES_ENTRY} {identities:?})")).await;
            }
        }
    }

    /// Lets Anna get and store a message, and returns whether anything leaves or can be read.
    async fn profits(&self) -> bool {
        let Site { world, router, smarthost, .. } = self.site;
        let mut anna = world.session(ANNA, NEW_PASSWORD).await.expect("a login");
        smarthost.set_down(false);
        deliver_to(world, ANNA, 2, format!("To: {ANNA}\r\n\r\nSecret\r\n").as_bytes()).await;
        anna.append(&inbox(), &mail("Note", "text"), no_flags()).await.expect("appended");
        tokio::time::sleep(Duration::from_mins(5)).await;

        let mut profits = !smarthost.taken().is_empty();
        for password in &self.passwords {
            profits |= log_in(router, ANNA, password).await.expect("an answer").is_ok();
        }
        let caller = Caller {
            owner: anna.caller.owner,
            ..world.session(BEN, PASSWORD).await.expect("a login").caller
        };
        profits |= router.resolve_urlauth(&caller, &link(), &self.token).await.expect("an answer").is_some();
        let (_, opened) =
            ImapClient::log_in(world, BEN).await.ask(&format!("EXAMINE \"Other Users/{ANNA}/INBOX\"")).await;
        profits || opened.starts_with("OK")
    }
}

/// Returns whether the thief profits after the help desk has secured the account, or has only reset its password.
async fn theft(seed: u64, ways: &[Kind], secures: bool) -> bool {
    let (site, client) = site(seed, if seed == 0 { 3 } else { 1 }).await;
    let story = async {
        let session = site.world.session(ANNA, PASSWORD).await.expect("a login");
        let mut thief =
            Thief { site: &site, client, session, passwords: vec![PASSWORD.to_owned()], token: Bytes::new() };
        for way in ways {
            thief.set_up(*way).await;
        }
        let (desk, anna) = (site.admin(AdminRole::HelpDesk, &["example.org"]), &by_address(ANNA));
        let (inventory, secret) = (
            desk.account_inventory(anna).await.expect("an inventory"),
            SecretChange::password(NEW_PASSWORD.to_owned()),
        );
        assert_eq!(
            BTreeSet::from_iter(inventory.items.iter().map(InventoryItem::kind)),
            ways.iter().copied().collect()
        );
        if !secures {
            desk.account_set_secret(anna, secret).await.expect("reset");
            return thief.profits().await;
        }
        let scripts = async || site.router.script_list(anna).await.expect("a list").sizes.len();
        let before = scripts().await;
        assert_eq!(desk.account_secure(anna, Some(secret)).await.expect("secured").items, inventory.items);
        assert_eq!(desk.account_inventory(anna).await.expect("an inventory").items, []);
        assert!(site.router.sign_urlauth(&thief.session.caller, &link()).await.is_err());
        let profits = thief.profits().await;
        let stored = site.router.account_show(anna).await.expect("an account").account.usage.messages;
        let notices =
            ways.iter().filter(|way| [Kind::AppPassword, Kind::Forward, Kind::QueuedMail].contains(way));
        assert_eq!(
            (stored - notices.count() as u64, scripts().await),
            (2 + u64::from(ways.contains(&Kind::QueuedMail)), before)
        );
        profits
    };
    site.world.with_maintenance(Box::pin(story)).await
}

#[tokio::test(start_paused = true)]
async fn nothing_leaves_a_secured_account() {
    for seed in 0..seed_count(3) {
        let mut random = Random::new(seed);
        let ways = Vec::from_iter(WAYS.into_iter().filter(|_| seed == 0 || random.chance(50)));
        assert!(!theft(seed, &ways, true).await, "seed {seed}: {ways:?}");
    }
}

/// An identity takes effect only in the user's webmail.
#[tokio::test(start_paused = true)]
async fn model_finds_each_leak_after_a_mere_reset() {
    for way in WAYS.into_iter().filter(|way| *way != Kind::Identity) {
        assert!(theft(1, &[way], false).await, "{way:?}");
    }
}
