//! An S3 server for tests: moto, from PyPI.

mod gateway;

use std::net::SocketAddr;
use std::process::Command;

use crate::ports::free_address;
use crate::process::Process;
use crate::{Program, Scratch, ServerOptions, binary, wait};

pub use gateway::Gateway;

const BUCKET: &str = "mail";

/// A server with one empty bucket, on loopback.
#[derive(Debug)]
pub struct S3 {
    _process: Process,
    address: SocketAddr,
    scratch: Scratch,
}

impl S3 {
    /// Starts the server.
    ///
    /// # Panics
    /// If it does not come up.
    #[must_use]
    pub fn start() -> Self {
        let (scratch, address) = (Scratch::new(), free_address());
        let mut command = Command::new(binary::repository().join("target/venv/bin/python"));
        command.args(["-m", "moto.server", "--host", &address.ip().to_string()]);
        command.args(["--port", &address.port().to_string()]);
        let process = Process::start(&mut command, &scratch.join("moto.log"));
        let bucket = format!("http://{address}/{BUCKET}");
        wait::until("a bucket", || {
            let made = Program::new("curl").arguments(["--silent", "--fail", "--request", "PUT", &bucket]);
            made.run().status.success().then_some(())
        });
        Self { _process: process, address, scratch }
    }

    /// Returns its URL.
    #[must_use]
    pub fn endpoint(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Creates the destination's folder as a console does: as an empty object whose key ends in a slash.
    pub fn create_folder(&self) {
        let folder = format!("http://{}/{BUCKET}/of/us/", self.address);
        let arguments = ["--silent", "--fail", "--request", "PUT", "--header", "Content-Length: 0", &folder];
        let _response = Program::new("curl").arguments(arguments).succeed();
    }

    /// Configures a storage node to offload mail of any age to a bucket at an endpoint.
    #[must_use]
    pub fn configure_offload(options: ServerOptions, endpoint: &str, scratch: &Scratch) -> ServerOptions {
        options
            .set("backup", "destination", &format!("{:?}", scratch.join("backup")))
            .set("offload", "destination", &format!("\"s3://{BUCKET}/old\""))
            .set("offload", "after", "\"0\"")
            .set("offload", "s3_endpoint", &format!("{endpoint:?}"))
            .set("offload", "s3_key_id", "\"tests\"")
            .set("offload", "s3_secret_file", &format!("{:?}", scratch.file("secret", "any\n")))
    }

    /// Configures a storage node to use it as its backup destination.
    #[must_use]
    pub fn configure_backups(&self, options: ServerOptions) -> ServerOptions {
        options
            .set("backup", "destination", &format!("\"s3://{BUCKET}/of/us\""))
            .set("backup", "s3_endpoint", &format!("\"http://{}\"", self.address))
            .set("backup", "s3_key_id", "\"tests\"")
            .set("backup", "s3_secret_file", &format!("{:?}", self.scratch.file("secret", "any\n")))
    }
}
