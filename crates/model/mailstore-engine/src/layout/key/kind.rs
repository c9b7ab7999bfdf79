//! Row kinds: the first byte of a key. These numbers are persisted in tables and snapshots.

macro_rules! kinds {
    ($($name:ident = $number:literal,)+) => {
        $(pub(super) const $name: u8 = $number;)+

        /// The name and first key byte of every kind of row, for tests that must account for all of them.
        pub const ROW_KINDS: &[(&str, u8)] = &[$((stringify!($name), $name)),+];
    };
}

kinds! {
    COUNTERS = 1,
    PROFILE = 2,
    NAME = 3,
    MAILBOX = 4,
    HOT = 6,
    FIXED = 7,
    EXPUNGE_LOG = 8,
    EXPUNGED = 9,
    EXPIRY = 10,
    REQUEST = 11,
    ADDRESS = 12,
    ARRIVAL = 13,
    TRANSFER = 14,
    OUTCOME = 15,
    RECEIPT = 16,
    // Group header only.
    HEADER = 32,
    SLOT = 33,
    // More account rows.
    ANNOTATION = 37,
    GRANTS = 38,
    SHARING = 39,
    SHARER = 40,
    ACCESS_KEY = 47,
    VIRTUAL = 60,
    SOURCE_REFS = 61,
    BACK_REFS = 62,
    SCRIPTS = 70,
    SCRIPT = 71,
    TRACKING = 72,
    TRACKING_EXPIRY = 73,
    OUTGOING = 74,
    OUTGOING_DUE = 75,
    ALIASES = 76,
    IMAPSIEVE_EVENT = 77,
    IMPORTED = 80,
    UIDLS = 81,
    IMPORT_ORIGIN = 82,
    THREAD_LINKS = 84,
    DELETED = 85,
    EMAIL_INDEX = 86,
    INDEXED_EMAILS = 87,
    INDEXED_MAILBOXES = 88,
    EMAIL_CHANGES = 89,
    LOGIN_RULES = 90,
    APP_PASSWORDS = 91,
    BODY_KEYS = 92,
    PACK_COUNTERS = 93,
    PACK = 94,
    LAST_LOGIN = 95,
    FORWARDING = 96,
    OUTGOING_LOCAL_DUE = 97,
    WEBHOOK_QUEUE = 98,
    WEBHOOK_EVENT = 99,
    // Domains only.
    DOMAIN = 100,
    MEMBER = 101,
    ALIAS_LINK = 102,
    REMOVED_LINK = 103,
    ADDRESS_INDEX = 104,
    ADDRESS_NODE = 105,
    SURVEY = 106,
    // More account rows.
    HISTORY_RINGS = 110,
    HISTORY_ITEM = 111,
    TALLIES = 112,
    REMOVAL = 113,
    SUBMISSION_LOG = 114,
    SUBMISSION = 115,
    ACCOUNT_MEMBERS = 116,
}
