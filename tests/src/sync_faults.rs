//! Makes the syncs of a storage node fail or hang, and its reads slow or hang.

use std::path::PathBuf;

use crate::network::Party;
use crate::{Program, Scratch, ServerOptions};

/// An `LD_PRELOAD` shim. When a trigger file exists, the next fsync of a file below the directory that it names fails,
/// and the trigger is deleted. Such syncs wait for as long as the trigger with the suffix `-stall` exists.
/// Two more triggers delay or stall the reads of segments.
const SHIM: &str = r#"
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int fails(int file) {
    const char *trigger = getenv("TEST_FLUSH_TRIGGER");
    const char *asked[] = {"log", "blobs", "snapshots", "tables"};
    char link[64], path[4096], wanted[4096], part[16];
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    ssize_t length = readlink(link, path, sizeof path - 1);
    if (!trigger || length < 0) return 0;
    path[length] = 0;
    for (int at = 0; at < 4; at++) {
        snprintf(part, sizeof part, "/%s/", asked[at]);
        snprintf(wanted, sizeof wanted, "%s-%s-stall", trigger, asked[at]);
        while (strstr(path, part) && access(wanted, F_OK) == 0) usleep(20000);
        snprintf(wanted, sizeof wanted, "%s-%s", trigger, asked[at]);
        if (strstr(path, part) && unlink(wanted) == 0) return 1;
    }
    return 0;
}

static int is_triggered(const char *suffix, int file) {
    const char *trigger = getenv("TEST_FLUSH_TRIGGER");
    char link[64], path[4096] = "", wanted[4096];
    if (!trigger) return 0;
    snprintf(wanted, sizeof wanted, "%s-%s", trigger, suffix);
    snprintf(link, sizeof link, "/proc/self/fd/%d", file);
    return access(wanted, F_OK) == 0 && readlink(link, path, sizeof path - 1) > 0 && strstr(path, ".blobs");
}

ssize_t pread64(int file, void *buffer, size_t length, off64_t offset) {
    ssize_t (*real)(int, void *, size_t, off64_t) = (ssize_t (*)(int, void *, size_t, off64_t))dlsym(RTLD_NEXT, "pread64");
    while (is_triggered("reads-stall", file)) usleep(20000);
    if (is_triggered("reads-slow", file)) usleep(5000);
    return real(file, buffer, length, offset);
}

int fsync(int file) {
    int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, "fsync");
    if (fails(file)) { errno = EIO; return -1; }
    return real(file);
}

int fdatasync(int file) {
    int (*real)(int) = (int (*)(int))dlsym(RTLD_NEXT, "fdatasync");
    if (fails(file)) { errno = EIO; return -1; }
    return real(file);
}
"#;

/// The directories whose syncs can be stalled.
pub const ALL_PARTS: &[&str] = &["log", "blobs", "snapshots", "tables"];

/// How long the reads of a node's segments take.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reads {
    /// As long as the disk takes.
    Normal,
    /// 5 ms longer.
    Slow,
    /// Until this is changed.
    Stalled,
}

/// The shim, and the directory of its triggers.
#[derive(Debug)]
pub struct SyncFaults {
    scratch: Scratch,
    library: PathBuf,
}

impl SyncFaults {
    /// Compiles the shim.
    pub fn build() -> Self {
        let scratch = Scratch::new();
        let source = scratch.file("flush.c", SHIM);
        let library = scratch.join("flush.so");
        Program::new("cc")
            .arguments(["-shared", "-fPIC", "-o"])
            .arguments([&library, &source])
            .arguments(["-ldl"])
            .succeed();
        Self { scratch, library }
    }

    /// Returns the path prefix of a node's triggers.
    fn triggers(&self, node: usize) -> PathBuf {
        self.scratch.join(&format!("node-{node}"))
    }

    fn trigger(&self, node: usize, part: &str) -> PathBuf {
        self.scratch.join(&format!("node-{node}-{part}"))
    }

    /// Loads the shim into storage nodes.
    pub fn configure(&self, party: Party, options: ServerOptions) -> ServerOptions {
        match party {
            Party::Node(index) => options
                .variable("LD_PRELOAD", &self.library)
                .variable("TEST_FLUSH_TRIGGER", self.triggers(index)),
            Party::Proxy(_) | Party::Clients => options,
        }
    }

    /// Makes a node's next fsync of the log or of blobs fail.
    pub fn fail_next(&self, node: usize, part: &str) {
        std::fs::write(self.trigger(node, part), "").expect("a trigger file");
    }

    /// Stalls a node's syncs in these directories, and resumes those in the others.
    pub fn stall(&self, node: usize, parts: &[&str]) {
        for part in ALL_PARTS {
            self.set(node, &format!("{part}-stall"), parts.contains(part));
        }
    }

    /// Sets how long a node's reads take.
    pub fn set_reads(&self, node: usize, reads: Reads) {
        self.set(node, "reads-slow", reads == Reads::Slow);
        self.set(node, "reads-stall", reads == Reads::Stalled);
    }

    fn set(&self, node: usize, name: &str, is_on: bool) {
        let trigger = self.trigger(node, name);
        if is_on {
            std::fs::write(trigger, "").expect("a trigger file");
        } else if trigger.exists() {
            std::fs::remove_file(trigger).expect("a trigger file");
        }
    }

    /// Returns whether the requested fsync failure has occurred.
    pub fn has_failed(&self, node: usize, part: &str) -> bool {
        !self.trigger(node, part).exists()
    }
}
