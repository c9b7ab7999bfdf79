//! Sieve filtering.

use std::path::PathBuf;
use std::time::Duration;

use crate::section::section;

section! {
    /// Sieve (RFC 5228) filtering of incoming mail, which runs on the storage nodes (`docs/operate/sieve.md`).
    Sieve = "sieve" {
        /// Directory of site-wide and per-domain scripts, which run before and after a user's own. Changes take effect
        /// within seconds; `facteur config check` reports errors. Each storage node reads its own copy.
        scripts_dir: Option<PathBuf> = "/etc/facteur/sieve";
        /// Extensions that user scripts may not require, such as "redirect-dsn, regex". Scripts in `scripts_dir` are
        /// exempt.
        disabled_extensions: Vec<String> = "";
        /// Maximum work of the scripts for one message; beyond it they fail, and the message is kept. The default suffices
        /// for over 100 regular expressions on a body of 100 kB, and can take 7 s of CPU time. A delivery that takes 30 s
        /// is deferred.
        steps_max: u64 = "15000000" in "100000" to "1000000000";
        /// Maximum number of scripts that are included for one message.
        includes_max: u32 = "255" in "0" to "1000";
        /// Maximum number of redirect addresses per message, besides those of a forward; 0 disables redirects and forwards.
        redirects_max: u32 = "8" in "0" to "100";
        /// Maximum number of notifications per message.
        notifications_max: u32 = "4" in "0" to "100";
        /// Maximum number of recipients per hour of the mail that one account's scripts send; 0 for unlimited. Beyond it,
        /// nothing is sent and the message is kept. It also paces the external copies of each team address.
        recipients_per_hour_max: u32 = "1000";
        /// Maximum CPU time per hour of one account's scripts, for deliveries and for stored messages separately; 0 for
        /// unlimited. Beyond it, incoming mail is kept unfiltered, FILTER is refused and IMAPSIEVE scripts wait.
        cpu_per_hour_max: Duration = "5m" in "0" to "1d";
        /// Maximum tracking period for `vacation` replies and the `duplicate` test.
        tracking_period_max: Duration = "90d" in "1d" to "365d";
        /// Whether to send users a notice when their script fails, at most once a day per script.
        failure_notices: bool = "true";
        /// Whether a mailbox that `fileinto :create` creates in the user's account is subscribed.
        subscribe_created: bool = "false";
        /// Envelope sender of `vacation` replies: empty for `<>`, "account" for the main address of the account, or a fixed
        /// address. Set it if the smarthost or receivers refuse the null sender.
        vacation_envelope_sender: String = "";
        /// Header in which an upstream spam filter puts its score, for `spamtest`: "X-Spamd-Result" for rspamd,
        /// "X-Spam-Status" for SpamAssassin. The filter must strip any copy supplied by the sender. If empty, all
        /// messages count as untested.
        spam_header: String = "";
        /// Spam score that maps to the highest `spamtest` result.
        spam_score_max: f64 = "15.0" in "0.1" to "1000.0";
        /// Header in which a virus scanner puts its result, for `virustest`, such as "X-Virus".
        virus_header: String = "";
        /// Default time zone of scripts, such as "Europe/Berlin", for users who have not set their own; the machine's
        /// if empty.
        time_zone: String = "";
    }
}
