//! Storage, encryption at rest and clustering.

use std::path::PathBuf;
use std::time::Duration;

use crate::auto::Auto;
use crate::choices::{ReadPolicy, TableEngine};
use crate::node::NodeAddress;
use crate::section::section;
use crate::size::ByteSize;

section! {
    /// The write-ahead log, the tables and the blob store for message bodies.
    Storage = "storage" {
        /// Engine for the tables. They are rebuilt from the log and snapshots, so changing it loses no data. With
        /// fjall a node starts faster, and they need less memory and disk space, and survive a power loss. "auto" keeps the
        /// engine of the existing tables. Without any it is fjall, or sled if the memory budget is too small for fjall.
        engine: TableEngine = "auto";
        /// Initial number of Raft groups for mail. Must match on the nodes that bootstrap a cluster. Leave it unchanged
        /// afterwards: groups split as they grow.
        groups: u32 = "16" in "1" to "1024";
        /// Number of shards of the key-value store, each a separate engine instance. fjall always has one.
        kv_shards: u32 = "8" in "1" to "64";
        /// Total size of the tables' page cache. fjall's memtables take up to a quarter of it again, at most 64 MiB.
        /// "auto" is a share of `server.memory_budget_bytes`.
        cache_bytes: Auto<ByteSize> = "auto" in "8MiB" to "1TiB";
        /// Size of the cache of message summaries (headers, envelopes and body structures) for FETCH and SEARCH. The
        /// cache of sort and thread keys has the same size again. "auto" is a share of `server.memory_budget_bytes`.
        summary_cache_bytes: Auto<ByteSize> = "auto" in "0" to "1TiB";
        /// Whether to build a full-text index of an account with 500 messages or more once it has been searched.
        /// The index needs half to two thirds of the size of the indexed text, and does not use disk space that new
        /// mail will soon need.
        full_text_index: bool = "true";
        /// Whether text searches also find words in attached PDF, Word, Excel, PowerPoint and OpenDocument files. It takes at least
        /// 384MiB of `server.memory_budget_bytes`, and changing it rebuilds the full-text indexes.
        attachment_search: bool = "false";
        /// Size of a write-ahead log segment.
        wal_segment_bytes: ByteSize = "64MiB" in "1MiB" to "4GiB";
        /// Maximum size of the records that the log writes with one fsync.
        wal_batch_bytes_max: ByteSize = "4MiB" in "64KiB" to "256MiB";
        /// Maximum total size of a command's messages that its log entry holds inline; larger ones go to the blob store first.
        inline_blob_bytes_max: ByteSize = "64KiB" in "0" to "64KiB";
        /// Size of a blob store segment.
        blob_segment_bytes: ByteSize = "128MiB" in "1MiB" to "4GiB";
        /// Size of a group's log at which a snapshot is taken and the log is compacted.
        snapshot_log_bytes: ByteSize = "64MiB" in "64KiB" to "64GiB";
        /// Size of the logs of all groups on this node at which those with the most are compacted. A start reads all of
        /// it; a larger log lets a follower or the backup catch up after a longer interruption. Each group also keeps up
        /// to 1,000 of its newest entries. "auto" is a thousandth of the disk or a quarter of the memory budget, whichever is
        /// less, between 128MiB and 1GiB; or twice `snapshot_log_bytes` if that is more. A larger log needs fewer snapshots, but
        /// deleted messages of up to `inline_blob_bytes_max` stay in it longer.
        wal_bytes_max: Auto<ByteSize> = "auto" in "1MiB" to "1TiB";
        /// Disk space reserved for reads, deletions and Raft votes. New mail is rejected when free space falls below
        /// it.
        reserve_bytes: ByteSize = "1GiB" in "0" to "1TiB";
        /// Reserved disk space as a percentage of the disk; the larger of the two reserves applies.
        reserve_percent: u32 = "5" in "0" to "50";
        /// Time from the end of one scrub, which verifies all message bodies and snapshots, to the start of the next; 0
        /// disables scrubbing.
        scrub_interval: Duration = "14d" in "0" to "3650d";
        /// Maximum read rate of a scrub, per second. It applies separately to bodies and to snapshots.
        scrub_bytes_per_second_max: ByteSize = "16MiB" in "64KiB" to "16GiB";
        /// Maximum rate, per second, at which a node fetches the message bodies that its replicas lack. The same limit
        /// applies separately to the snapshots that it sends.
        repair_bytes_per_second_max: ByteSize = "128MiB" in "1MiB" to "16GiB";
        /// Time after a blob was last stored during which it is not garbage-collected, which protects messages that are
        /// still being added. Each group is swept once in this time, and at least daily.
        blob_retention: Duration = "24h" in "1h" to "365d";
    }
}

section! {
    /// Encryption at rest. `docs/operate/encryption.md` describes the threat model.
    Encryption = "encryption" {
        /// File with this storage node's master keys, one per line; `facteur encryption key` generates one. Once it is
        /// set, all mail data on the node is encrypted and cannot be read without this file.
        keys_file: Option<PathBuf> = "";
        /// With `keys_file`: whether new message bodies are also encrypted with a per-account key. They are then
        /// neither compressed nor deduplicated across accounts, and no node can decrypt them once the account is
        /// purged. Backups retain the keys.
        account_keys: bool = "true";
        /// Rotation interval of the per-account key for new messages.
        account_key_lifetime: Duration = "90d" in "7d" to "3650d";
        /// Whether to encrypt messages that this process spools to disk, with ephemeral keys. Always on with
        /// `keys_file`.
        spool: bool = "false";
    }
}

section! {
    /// Cluster membership and Raft. A standalone process needs nothing here.
    Cluster = "cluster" {
        /// Id of this storage node, starting at 1.
        node_id: u64 = "1" in "1" to "1000000";
        /// Storage nodes that bootstrap the cluster; empty for a standalone process. A storage node that is not listed
        /// joins their cluster.
        nodes: Vec<NodeAddress> = "";
        /// Storage nodes to contact in order to join or discover a cluster, as host:port. A DNS name may resolve to
        /// several.
        seeds: Vec<String> = "";
        /// Address at which other processes reach this storage node, as host:port. Defaults to its entry in
        /// `cluster.nodes`, then to `listen.rpc`.
        advertise: Option<String> = "";
        /// Failure domain of this storage node, such as a rack or an availability zone. A group's replicas are spread
        /// across zones.
        zone: Option<String> = "";
        /// Data centre of this storage node, for a cluster with a second site. A node without it keeps its site, or joins the
        /// first one, which is called `main` until its nodes name it.
        site: Option<String> = "";
        /// Number of voters per group in a new cluster, given enough nodes: 1, 3 or 5.
        voters: u32 = "3" in "1" to "5";
        /// Whether the cluster balances its disks, relieves a filling one and splits large groups by itself. Otherwise run
        /// `facteur layout apply`. "auto" is true, once an upgrade from a release without that default is finalized. Must match on all
        /// storage nodes.
        rebalance: Auto<bool> = "auto";
        /// Size of a group's mail above which the group splits; 0 disables splits. A smaller group splits too if it exceeds 1 GiB and
        /// a third of the mail per storage node. "auto" is 500GiB, but 0 for a single storage node, and until an upgrade from a release
        /// without that default is finalized. Must match on all storage nodes.
        group_bytes_max: Auto<ByteSize> = "auto";
        /// Whether a pod that starts with an empty volume replaces the node of its name by itself, once every group has a healthy
        /// quorum without that node. No effect outside Kubernetes, where an empty directory may be an unmounted disk.
        replace_lost_volume: bool = "false";
        /// Time after which the replicas of an unreachable storage node are rebuilt on other nodes.
        node_gone_after: Duration = "10m" in "5s" to "30d";
        /// Interval between a Raft leader's heartbeats.
        heartbeat_interval: Duration = "250ms" in "10ms" to "1m";
        /// Minimum election timeout: the time without a leader after which a replica starts an election.
        election_timeout_min: Duration = "900ms" in "50ms" to "5m";
        /// Maximum election timeout, which is also the duration of the leader's lease.
        election_timeout_max: Duration = "1200ms" in "100ms" to "10m";
        /// How a leader confirms its leadership before serving a read: with its lease, or with a quorum round for each
        /// read.
        read_policy: ReadPolicy = "lease";
        /// Time that a command waits for its group to elect a leader; it then gets `NO [UNAVAILABLE]`.
        leaderless_timeout: Duration = "30s" in "1s" to "10m";
    }
}
