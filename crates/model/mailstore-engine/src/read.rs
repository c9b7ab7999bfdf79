//! Queries on the rows of one account, address record or domain.
//!
//! Every function returns a consistent result provided that the rows are consistent: the caller holds a snapshot of the
//! tables, or blocks entries from being applied meanwhile.

mod account;
mod annotation;
mod blobs;
mod changes;
mod counted;
mod domain;
mod drafts;
mod email_index;
mod expiry;
mod forwarding;
mod history;
mod imapsieve_event;
mod import;
mod inventory;
mod login;
mod messages;
mod offload;
mod outgoing;
mod refresh_plan;
mod removals;
mod requests;
mod rights;
mod script;
mod selection;
mod slots;
mod submissions;
mod transfer;
mod undelete;
mod urlauth;
mod virtual_mailbox;
mod webhook;

pub(crate) use account::aliases;
pub use account::{
    account, account_info, address_changed_at, address_record, applied_index, body_keys, changed_at,
    changed_mailboxes, check_append, is_active, needs_renumbering, next_mailbox_id, quota, quota_warning,
};
pub use annotation::{annotations, annotations_of_others};
pub use blobs::{holds_message, live_blobs, state_hash};
pub use changes::{changes, expunged, mailbox, mailbox_summary, mailbox_tree, mailbox_tree_with_prefix};
pub use changes::{mailboxes, names_where};
pub use counted::{CountedFlag, changed_states, counted_states};
pub use domain::{
    domain, domain_addresses, domain_links, domain_members, domain_survey, has_address_index, named_domains,
};
pub use drafts::deleted_drafts;
pub use email_index::{each_change_row, email_index, expunged_copy, indexed_emails, indexed_mailboxes};
pub use expiry::{expired_mailboxes, has_misdated_mail, misdated_outgoing};
pub(crate) use expiry::{first_messages, misdated_blocks, saved_before};
pub use forwarding::{forwarding, team_targets, vacation_state};
pub use history::{history, is_history_overdue};
pub(crate) use history::{history_rings, name_app_password, tallies};
pub(crate) use imapsieve_event::has_other_imapsieve_script;
pub use imapsieve_event::{has_imapsieve_events, imapsieve_script, imapsieve_scripts, next_imapsieve_event};
pub use import::{import_status, imported, imported_from_elsewhere, uidls};
pub(crate) use import::{is_in_use, is_mailbox_in_use, origins_of};
pub(crate) use inventory::passing_annotations;
pub use inventory::{inventory, safeguards};
pub(crate) use login::app_passwords_row;
pub(crate) use login::last_use_row;
pub use login::{app_passwords, last_login, last_use, login_rules};
pub use messages::{messages, present_messages, present_states, states, with_records};
pub(crate) use offload::messages_where;
pub use offload::{
    accepts_packs, has_stale_expunged, local_blobs, local_blobs_of_changes, messages_with,
    offload_candidates, offloaded_since, pack, pack_counters, packs,
};
pub use outgoing::{
    ScheduledMail, has_outgoing, incomplete_outgoing, is_outgoing_held, next_outgoing, outgoing_after,
    outgoing_count, outgoing_queue, released_queue, scheduled_mail,
};
pub use refresh_plan::{RefreshPlan, SourceChanges};
pub(crate) use removals::single_removals;
pub use requests::recorded;
pub(crate) use rights::members_row;
pub use rights::{
    access, all_grants, grants_on, has_rights_in_any_mailbox, is_member, members, memberships,
    next_sharing_notice, rights, rights_above, sharers,
};
pub use script::{active_script, is_tracked, script, scripts, tracking_records};
pub(crate) use selection::all_removals;
pub use selection::{Candidates, Removal, candidates, deleted_surplus, lost, removal, removed_uids};
pub use slots::{arrival, check_slot, exists, slot_state, slot_states};
pub(crate) use submissions::{ended_submissions, submission_log};
pub use submissions::{submission, submissions};
pub use transfer::{
    has_transfers, next_transfer, queued_transfer, transfer_count, transfer_state, transfers,
};
pub use undelete::{deleted, deleted_maintenance_status};
pub(crate) use undelete::{deleted_mailbox_rows, origins};
pub use urlauth::{access_key_of, urlauth_target};
pub(crate) use virtual_mailbox::shown_of;
pub use virtual_mailbox::{refresh_plan, saved_search};
pub(crate) use webhook::each_event;
pub use webhook::{event_queue, events_after, has_events};

use mailstore::error::TableError;

/// Why a query failed.
pub type ReadError = TableError;
