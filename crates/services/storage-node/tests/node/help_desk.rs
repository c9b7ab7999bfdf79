//! The tools of a help desk. `customer_model::thief` covers stolen accounts.

mod access;
mod downloads;
mod history;
mod removal;
mod sending;

use crate::customers::Site;
use crate::sharing_fixture::{ImapClient, PROXY};
use crate::support::PASSWORD;
use crate::teams::{ANNA, BEN};

/// Returns a site with Anna and Ben, and Anna's client.
pub(crate) async fn site(seed: u64, machines: usize) -> (Site, ImapClient) {
    let site = Site::new(seed, machines).await;
    for user in [ANNA, BEN] {
        site.world.add_account(user, PASSWORD).await.expect("an account");
    }
    site.world.start_proxy(PROXY);
    let client = ImapClient::log_in(&site.world, ANNA).await;
    (site, client)
}

/// Runs commands that must succeed, separated by semicolons.
pub(crate) async fn run(client: &mut ImapClient, commands: &str) {
    for command in commands.split("; ") {
        client.ok(command).await;
    }
}
