//! The `Examples:` sections of `--help`. A test parses every example.

pub(crate) const ACCOUNT: &str = "\
Examples:
  facteur account add anna@example.org
  facteur account list -o json
  facteur account allow anna@example.org --protocols imap,submission --networks 192.0.2.0/24
  facteur account remove anna@example.org --keep 30d
  facteur account proxy --file accounts.txt --to imap.old.example.org
  facteur account cutover anna@example.org";

pub(crate) const ACCOUNT_ADD: &str = "\
Examples:
  facteur account add anna@example.org --storage 2GiB
  facteur account add anna@example.org --password-stdin < password.txt
  facteur account add support@example.org --member anna@example.org --member ben@example.org
  facteur account add --file accounts.csv --quota-unit M
  facteur account add --file /etc/dovecot/users --domain example.org";

pub(crate) const DOMAIN: &str = "\
Examples:
  facteur domain add example.org --default-storage 2GiB --max-accounts 50 --max-storage 100GiB
  facteur domain add example.net --alias-of example.org
  facteur domain set example.org --sharing off
  facteur domain suspend example.org
  facteur account list --domain example.org --limit 100";

pub(crate) const TEAM: &str = "\
Examples:
  facteur team add info@example.org anna@example.org ben@example.net
  facteur team set all@example.org --file staff.txt
  facteur team include info@example.org cleo@example.org
  facteur team list --domain example.org";

pub(crate) const MEMBER: &str = "\
Examples:
  facteur member add support@example.org anna@example.org ben@example.org
  facteur member remove support@example.org ben@example.org
  facteur member list support@example.org";

pub(crate) const VACATION: &str = "\
Examples:
  facteur vacation set anna@example.org --file note.txt --from 2027-08-01 --until 2027-08-14
  facteur vacation remove anna@example.org";

pub(crate) const ACL: &str = "\
Examples:
  facteur acl list anna@example.org
  facteur acl set anna@example.org Work ben@example.org lrs
  facteur acl set public@example.org News anyone lr
  facteur acl delete anna@example.org Work ben@example.org";

pub(crate) const UNDELETE: &str = "\
Examples:
  facteur undelete list anna@example.org --since 2h
  facteur undelete restore anna@example.org --from billing@example.com --since 2026-08-01
  facteur undelete restore anna@example.org --mailbox Lists/rust";

pub(crate) const BACKUP: &str = "\
Examples:
  facteur backup
  facteur backup list
  facteur backup show anna@example.org --at 2026-08-01 --mailbox INBOX
  facteur backup verify";

pub(crate) const RESTORE: &str = "\
Examples:
  facteur restore anna@example.org --at 2h --dry-run
  facteur restore anna@example.org --at 2026-08-01T09:00:00+02:00 --in-place
  facteur restore anna@example.org --at 2026-08-01 --mailbox INBOX --uid 4:9
  facteur restore --all --from 5f2c9a7e41b8d3060c1e7a94b25d8f13";

pub(crate) const QUEUE: &str = "\
Examples:
  facteur queue list --limit 20
  facteur queue show anna@example.org 7
  facteur queue retry --domain example.com
  facteur queue remove anna@example.org 7 --report";

pub(crate) const TOKEN: &str = "\
Examples:
  facteur token add portal --role site-admin --expires 1year
  facteur token add reseller --role domain-admin --domain example.org --domain example.net
  facteur token list
  facteur token revoke portal";

pub(crate) const CLUSTER: &str = "\
Examples:
  facteur cluster init
  facteur cluster status
  facteur cluster members -o json
  facteur cluster finalize-upgrade";

pub(crate) const NODE: &str = "\
Examples:
  facteur node invite host-2 --zone rack-2
  facteur node invite mail-1 --role mail
  facteur node add --wait node-4
  facteur node drain node-2
  facteur node uncordon node-2
  facteur node decommission node-3";

pub(crate) const LAYOUT: &str = "\
Examples:
  facteur layout plan
  facteur layout apply
  facteur layout apply --yes --no-wait
  facteur layout watch";

pub(crate) const SITE: &str = "\
Examples:
  facteur site add south
  facteur site status
  facteur site switchover south
  facteur site takeover south --dry-run";

pub(crate) const MAIL: &str = "\
Examples:
  facteur mail remove --all --since 6h --subject 'Your parcel'
  facteur mail remove --all --since 6h --subject 'Your parcel' --expect 412 --id case-4711
  facteur mail remove --account anna@example.org --duplicates
  facteur mail undo case-4711";
