//! `tables/` or `snapshots/` is a mount, and is missing at a start.

use std::fs;
use std::path::{Path, PathBuf};

use cluster_tests::damage::files;
use cluster_tests::disk::{Disk, FileSystem};
use cluster_tests::{Imap, Program, Scratch, Server, ServerOptions, bulk, mail, wait};

/// A disk that is also mounted at this path, until it is dropped.
struct Mount(PathBuf);

impl Mount {
    fn new(disk: &Disk, path: &Path) -> Self {
        fs::create_dir_all(path).expect("a mount point");
        Program::new("mount").arguments(["--bind"]).arguments([disk.path(), path]).succeed();
        Self(path.to_owned())
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        drop(Program::new("umount").arguments(["-l"]).arguments([&self.0]).run());
    }
}

/// Returns a stopped server with one message and a snapshot.
fn used(data: &Path) -> Server {
    let options = ServerOptions::default().data(data).set("storage", "snapshot_log_bytes", "\"64KiB\"");
    let mut server = Server::start_with(options);
    Imap::login(server.access()).append_to_inbox(&mail::message("Kept", "on two disks"));
    bulk::fill_log(server.access(), 20);
    wait::until("a snapshot", || {
        files(&data.join("snapshots")).into_iter().find(|file| file.ends_with("manifest"))
    });
    server.stop();
    server
}

fn assert_serves(server: &mut Server) {
    server.restart();
    assert_eq!(Imap::login(server.access()).count("INBOX"), 1);
    server.stop();
}

/// Returns the file that the refusal says to remove.
fn assert_refuses(server: &Server, part: &str) -> PathBuf {
    let cause = format!("`{part}/` was on another file system");
    let mut refusal = String::new();
    for command in [&["recover", "--yes"][..], &["serve"]] {
        let ended = server.administer(command, "");
        refusal = ended.to_string();
        assert!(ended.status.code() == Some(72) && refusal.contains(&cause), "{ended}");
    }
    let listed = server.administer(&["repair"], "");
    assert!(listed.status.code() == Some(65) && listed.text().contains(&cause), "{listed}");
    assert_eq!(files(&server.data().join(part)), Vec::<PathBuf>::new());
    let named = refusal.split_whitespace().find(|word| word.ends_with(".mounted"));
    named.expect("the record").into()
}

#[test]
fn missing_mount_stops_the_start_until_it_returns_or_is_given_up() {
    for part in ["tables", "snapshots"] {
        let scratch = Scratch::new();
        let disk = Disk::make(FileSystem::Ext4, 256);
        let data = scratch.folder("data");
        let mount = Mount::new(&disk, &data.join(part));
        let mut server = used(&data);
        drop(mount);
        assert_refuses(&server, part);
        let mount = Mount::new(&disk, &data.join(part));
        assert_serves(&mut server);
        drop(mount);
        fs::remove_file(assert_refuses(&server, part)).expect("given up");
        assert_serves(&mut server);
    }
}

#[test]
fn emptied_mount_of_the_tables_is_rebuilt() {
    let scratch = Scratch::new();
    let disk = Disk::make(FileSystem::Ext4, 256);
    let data = scratch.folder("data");
    let _mount = Mount::new(&disk, &data.join("tables"));
    let mut server = used(&data);
    for entry in fs::read_dir(disk.path()).expect("listed") {
        fs::remove_dir_all(entry.expect("an entry").path()).expect("removed");
    }
    assert_serves(&mut server);
}

/// Without its disk, the link's target is still not on the file system of the data directory.
#[test]
fn link_to_a_bare_mount_point_stops_the_start() {
    let scratch = Scratch::new();
    let own = Disk::make(FileSystem::Ext4, 256);
    let disk = Disk::make(FileSystem::Ext4, 256);
    let mount = Mount::new(&disk, &scratch.join("ssd"));
    std::os::unix::fs::symlink(&mount.0, own.path().join("tables")).expect("a link");
    let server = used(own.path());
    drop(mount);
    assert_refuses(&server, "tables");
}
