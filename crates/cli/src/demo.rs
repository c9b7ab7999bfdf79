//! `facteur serve --demo`: a ready-to-use server with an account and sample mail, and a few customers for the console.
//!
//! The first start picks ports and writes them, with a few other settings, to `demo.toml` in the data directory. Later
//! starts read that file, so they serve the same mail on the same ports. With `--nodes` or
//! `--proxies` the demo is a multi-process cluster; see `demo/cluster.rs`.

mod account;
mod banner;
pub mod cluster;
mod health;
mod mail;
mod ports;
mod setup;
mod sink;
mod size;
mod staff_token;
mod story;

use std::path::PathBuf;

use host::durable_file;
use host::exit::{Exit, Failure, OrExit};
use host::output;
use server::compose::connections;
use server::compose::server::Server;

pub use ports::ReservedPorts;
pub use setup::prepare;
pub use sink::start_sink;
pub use size::DemoSize;

/// Marks that the sample mail has been delivered, so that deleted mail stays deleted.
const DELIVERED_FILE: &str = "demo-mail";

/// Creates the demo account and its mail if necessary, and prints the banner with this warning. `sink` is the directory
/// that outgoing mail ends in.
///
/// # Errors
///
/// Fails on a storage error.
pub async fn seed(server: &Server, sink: Option<PathBuf>, warning: Option<&str>) -> Result<(), Failure> {
    let (context, storage) = (server.context(), server.storage());
    let storage = storage.ok_or_else(|| Failure::new(Exit::Software, "the demo needs a storage node"))?;
    health::wait(server.addresses().admin_socket.as_deref()).await;
    let password = account::password(&context.data)?;
    let router = connections::router(context, tls::Role::Storage, Some(&storage.node))?;
    let account = account::ensure(&router, &password).await?;
    let marker = context.data.join(DELIVERED_FILE);
    if !marker.exists() {
        let group = context.topology.layout.slots().group_of(account.slot());
        let destination = mail::Destination {
            admin: &storage.node,
            delivery: &storage.node,
            group,
            account,
        };
        mail::deliver(&destination).await?;
        let stage = story::Stage {
            router: &router,
            node: &storage.node,
            password: &password,
        };
        stage
            .tell()
            .await
            .or_exit(Exit::Unavailable, "the demo's customers")?;
        durable_file::replace(&marker, b"").or_exit(Exit::CannotCreate, marker.display())?;
    }
    let authority = context.certificates.authority_path();
    let addresses = server.addresses();
    let pages = banner::Pages {
        status: addresses.metrics.first().copied(),
        console: addresses
            .api
            .first()
            .copied()
            .filter(|_| context.settings.console.enabled),
    };
    let token = staff_token::replace(addresses.admin_socket.as_deref(), pages).await;
    let banner = banner::Banner {
        addresses,
        pages,
        password: &password,
        token: token.as_deref(),
        authority: authority.as_deref(),
        data: context.data.path(),
        sink: sink.as_deref(),
        warning,
    };
    output::print(&banner.text())
}
