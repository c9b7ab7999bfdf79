//! Disables core dumps by default, because they contain passwords, keys and mail.

use std::io;

use rustix::process::{DumpableBehavior, Resource, Rlimit, getrlimit, set_dumpable_behavior, setrlimit};

/// Disables core dumps for this process.
pub fn forbid() {
    let limit = getrlimit(Resource::Core);
    let none = Rlimit { current: Some(0), maximum: limit.maximum };
    // The limit does not apply to dumps piped to a handler such as systemd-coredump or apport. The dumpable flag does,
    // and also stops other processes of the same user from reading this one's memory.
    let forbidden = setrlimit(Resource::Core, none).and(set_dumpable_behavior(DumpableBehavior::NotDumpable));
    // Both calls are unprivileged. If a sandbox denies them, the server runs anyway.
    debug_assert!(forbidden.is_ok(), "{forbidden:?}");
}

/// Re-enables core dumps, up to the hard limit.
///
/// # Errors
///
/// Fails if the hard limit is zero or a system call fails.
pub fn allow() -> io::Result<()> {
    let limit = getrlimit(Resource::Core);
    set_dumpable_behavior(DumpableBehavior::Dumpable)?;
    if limit.maximum == Some(0) {
        let reason = "the hard core file size limit is 0 (see LimitCORE= in systemd)";
        return Err(io::Error::new(io::ErrorKind::PermissionDenied, reason));
    }
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    Ok(setrlimit(Resource::Core, raised)?)
}

#[cfg(test)]
mod tests {
    use rustix::process::dumpable_behavior;

    use super::*;

    #[test]
    fn core_dumps_are_off_until_allowed() {
        let before = getrlimit(Resource::Core);
        forbid();
        assert_eq!(getrlimit(Resource::Core).current, Some(0));
        assert_eq!(dumpable_behavior(), Ok(DumpableBehavior::NotDumpable));
        assert_eq!(allow().is_ok(), before.maximum != Some(0));
        assert_eq!(getrlimit(Resource::Core).current, before.maximum);
        assert_eq!(dumpable_behavior(), Ok(DumpableBehavior::Dumpable));
    }
}
