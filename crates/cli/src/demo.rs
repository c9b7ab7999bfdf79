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

use accounts::AccountRouter;
use data_dir::DataDir;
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
pub async fn seed(server: &Server, sink: Option<PathBuf>, warning: Option<&str>) -> Result<(), Failure> {
    let context = server.context();
    let storage = server.storage();
    let storage = storage.ok_or_else(|| Failure::new(Exit::Software, "the demo needs a storage node"))?;
    health::wait(server.addresses().admin_socket.as_deref()).await;
    let password = account::password(&context.data)?;
    let router = connections::router(context, tls::Role::Storage, Some(&storage.node))?;
    populate(&context.data, &router, &router, &password).await?;
    let authority = context.certificates.authority_path();
    let addresses = server.addresses();
    let pages = banner::Pages {
        status: addresses.metrics.first().copied(),
        console: if context.settings.console.enabled { addresses.api.first().copied() } else { None },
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
    output::print(&(banner.text() + &banner.console_line()))
}

/// Creates the demo's account, and at the first start its mail and the customers. Returns whether this was the first.
async fn populate(
    data: &DataDir,
    admin: &AccountRouter,
    delivery: &AccountRouter,
    password: &str,
) -> Result<bool, Failure> {
    let account = account::ensure(admin, password).await?;
    let marker = data.join(DELIVERED_FILE);
    if marker.exists() {
        return Ok(false);
    }
    mail::deliver(&mail::Destination { admin, delivery, account }).await?;
    let stage = story::Stage::new(admin, delivery, password);
    Box::pin(stage.tell()).await.or_exit(Exit::Unavailable, "the demo's customers")?;
    durable_file::replace(&marker, b"").or_exit(Exit::CannotCreate, marker.display())?;
    Ok(true)
}
