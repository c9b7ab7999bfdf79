//! The row layout of the model.
//!
//! | key | row | rewritten by |
//! |---|---|---|
//! | counters | applied index, log time, counters, usage | every entry |
//! | profile | address, state, credentials, limits | administration |
//! | name, *name* | mailbox id and subscription of a name | changes of the tree |
//! | mailbox, *id* | one [`Mailbox`](mailstore::mailbox::Mailbox), and its last changed blocks | changes in it |
//! | hot, *id*, *block* | flags and MODSEQs of 64 UIDs | STORE and all below |
//! | fixed, *id*, *block* | records of 64 UIDs | APPEND, COPY, MOVE, EXPUNGE |
//! | expunge log, *id*, *modseq* | UIDs removed by one command | EXPUNGE, MOVE |
//! | expunged, *id*, *modseq*, *uid* | temporarily retained records of removed messages | EXPUNGE, MOVE |
//! | expiry, *modseq*, *id* | when those were removed | EXPUNGE, MOVE |
//! | request, *minute*, *session*, *slot* | the reply to one request | every entry with an id |
//! | address | an address record | address commands |
//! | domain | a domain's settings and counts | domain commands |
//! | member, *account* | the storage quota of one of its accounts | changes of that account |
//! | address index, and address node, *number* | a B+ tree of its accounts by address | creations, renames and removals |
//! | survey | its totals and rankings | the daily scan |
//! | alias link, *hash* | an alias in the domain | administration |
//! | removed link, *account* | a removed account of the domain | administration |
//! | aliases | the account's aliases | administration |
//! | transfer, *number* | a queued transfer to another account | transfers |
//! | outcome, *number* | its temporarily retained outcome | transfers |
//! | receipt, *account* | the outcome of the newest transfer from that account | transfers |
//! | annotation, *id*, *account*, *entry* | its value, private to that account or shared | SETMETADATA |
//! | grants, *id* | the mailbox's ACL | SETACL, DELETEACL |
//! | sharing, *account* | the last sharing notice to that account | SETACL, DELETEACL |
//! | sharer, *account* | that account shares mailboxes with this one | its notices |
//! | access key, *id* | the mailbox's URLAUTH access key | GENURLAUTH, RESETKEY |
//! | virtual, *id* | a virtual mailbox's search and refresh state | SETMETADATA, refreshes |
//! | source refs, *id*, *block* | the source locations of 64 of its UIDs | refreshes |
//! | back refs, *id*, *id*, *block* | its UIDs for 64 UIDs of a source mailbox | refreshes |
//! | scripts | names and sizes of Sieve scripts, and which one is active | script commands |
//! | script, *name* | the content of a Sieve script | script commands |
//! | tracking, *key* | the expiry time of a Sieve tracking record | deliveries |
//! | tracking expiry, *time*, *key* | index of those by expiry time | deliveries |
//! | imported, *id*, *range* | which of 4,096 UIDs were imported | imports |
//! | uidls, *id*, *block* | the imported POP3 unique-ids of 64 UIDs | imports |
//! | outgoing, *number* | an entry of the outgoing queue | deliveries, send attempts |
//! | due, *time*, *number* | index of those by next attempt, one for each route | deliveries, send attempts |
//! | IMAPSIEVE event, *number* | messages that scripts have yet to process | client changes, scripts |
//! | deleted, *time*, *id* | the properties of a deleted mailbox | DELETE, restore |
//! | login rules | the allowed login protocols and networks | administration |
//! | app passwords | each with its credentials and last use | administration, the first login of a day |
//! | last login | its time | the first login of a day |
//! | forwarding | the forward and vacation reply, or a team's targets | administration |
//! | webhook queue | the counters of the queued events | every entry that queues one |
//! | webhook event, *number* | an event that the receiver has not acknowledged | its change, acknowledgements |
//! | email index | the counters of the index for JMAP | the leader, before it answers a JMAP call |
//! | indexed emails, *byte* | the threads and digests of the Emails whose IDs begin with that byte | the same |
//! | indexed mailboxes | their digests | the same |
//! | indexed mailboxes, 1 | the digests that have changed since that row was written | the same |
//! | email changes, *number* | the changes of one update of that index | the same |
//! | body keys | the keys that encrypt message bodies | the first message after the newest key has aged |
//! | pack counters | the newest pack number, and a version of the live packs | pack commands |
//! | pack, *id* | the state and contents of a pack of offloaded bodies | pack commands |
//! | history rings | the bounds of the history's rings | every entry that adds an item |
//! | history item, *ring*, *number* | what one command, or several like ones, did | that command |
//! | tallies | the counts of logins and refusals | the next entry after a new one |
//! | removal, *hash* | the deleted messages that an administrator has removed | removals, their undo |
//! | arrival | progress of a subject's copy from another group | chunks of the copy |
//! | header | the index of the last entry that changed the group header | slot move steps |
//! | slot, *slot* | the state of one slot in the header | slot move steps |
//!
//! Numbers in keys are big-endian, so that rows sort by them. Every row starts with a format version.
//!
//! Deleted messages are stored in the rows of a dedicated mailbox, whose source refs record each message's original
//! mailbox.

pub(crate) mod access_key;
pub(crate) mod address_index;
pub(crate) mod aliases;
pub(crate) mod block;
pub(crate) mod body_keys;
pub(crate) mod domain;
pub(crate) mod email_index;
pub(crate) mod expunge_log;
pub(crate) mod fixed;
pub(crate) mod hot;
pub(crate) mod imapsieve_event;
pub(crate) mod import;
pub(crate) mod key;
pub(crate) mod latest_changes;
pub(crate) mod login;
pub(crate) mod offload;
pub(crate) mod outgoing;
pub(crate) mod pace;
pub(crate) mod packing;
pub(crate) mod raw_value;
pub(crate) mod rights;
pub(crate) mod row;
pub(crate) mod script;
pub(crate) mod slots;
pub(crate) mod tracking;
pub(crate) mod transfer;
pub(crate) mod undelete;
pub(crate) mod virtual_mailbox;
