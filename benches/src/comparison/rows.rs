//! The benchmark rows. [`GROUPS`] lists them.

mod groups;

use super::equivalence::EquivalenceCheck;
use super::variant::ServerVariant;
pub use groups::{GROUPS, WRITE_PATH};

/// Setup that is done on each server before its first run, because it takes longer than a run may.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Preparation {
    /// None: the first run fills its mailbox in seconds.
    None,
    /// All of the row's messages are created.
    Filled,
    /// The messages are also indexed, if the server has a full-text index.
    Indexed,
    /// All mailboxes that the row lists are created.
    Listed,
}

/// One row of the table.
#[derive(Clone, Debug)]
pub struct Row {
    /// Its title.
    pub text: &'static str,
    /// The load generator's name for it.
    load: &'static str,
    /// Its parameter: a number of connections, messages, mailboxes or sessions.
    number: usize,
    /// Whether that number is scaled down from the one in `text`.
    scaled: bool,
    /// Whether connections use TLS.
    pub tls: bool,
    /// Whether it writes messages, which must differ between runs.
    pub writes: bool,
    /// Whether the server is restarted before each run.
    pub restarts: bool,
    /// Whether it needs a server that no other row has used.
    pub needs_new_server: bool,
    /// Whether the previous row filled its mailbox, so that the server need not touch it before the measurement.
    pub prepared: bool,
    /// The setup before the first run.
    pub preparation: Preparation,
    /// Size of its messages, if not the default.
    pub message_bytes: Option<usize>,
    /// Whether its messages have the sizes of real mail instead.
    pub size_mix: bool,
    /// Repetitions by the load generator within one run; their median counts, or each of them in a memory row.
    pub repeats: usize,
    /// Maximum number of runs per server; memory use, for example, does not vary with machine load.
    pub runs_max: usize,
    /// Whether it is measured only when named explicitly, since it takes minutes.
    on_request: bool,
    /// What servers must agree on before they are compared.
    pub check: EquivalenceCheck,
    /// The Dovecot configuration of the first column, if any, and Facteur's.
    sides: (Option<ServerVariant>, ServerVariant),
    /// Whether Dovecot with `mail_fsync=optimized` is also measured.
    optimized: bool,
}

const fn row(text: &'static str, load: &'static str, number: usize, check: EquivalenceCheck) -> Row {
    Row {
        text,
        load,
        number,
        scaled: false,
        tls: false,
        writes: false,
        restarts: false,
        needs_new_server: false,
        prepared: false,
        preparation: Preparation::None,
        message_bytes: None,
        size_mix: false,
        repeats: 1,
        runs_max: usize::MAX,
        on_request: false,
        check,
        sides: (Some(ServerVariant::DovecotAlways), ServerVariant::Facteur),
        optimized: true,
    }
}

impl Row {
    const fn tls(mut self) -> Self {
        self.tls = true;
        self
    }

    const fn writes(mut self) -> Self {
        self.writes = true;
        self
    }

    /// Runs with cold server caches.
    const fn cold(mut self) -> Self {
        self.prepared = true;
        self.restarts = true;
        self
    }

    const fn prepare(mut self, preparation: Preparation) -> Self {
        self.preparation = preparation;
        self
    }

    const fn message_bytes(mut self, bytes: usize) -> Self {
        self.message_bytes = Some(bytes);
        self
    }

    const fn size_mix(mut self) -> Self {
        self.size_mix = true;
        self.writes()
    }

    const fn repeats(mut self, repeats: usize) -> Self {
        self.repeats = repeats;
        self
    }

    const fn once(mut self) -> Self {
        self.runs_max = 1;
        self
    }

    const fn on_request(mut self) -> Self {
        self.on_request = true;
        self
    }

    const fn new_server(mut self) -> Self {
        self.needs_new_server = true;
        self
    }

    /// A row that measures a few megabytes. A server with much mail frees more than that meanwhile, so it is new and its
    /// messages are small. The fsync mode does not affect the row.
    const fn session_memory(mut self) -> Self {
        self.optimized = false;
        self.new_server().message_bytes(600).repeats(3).once()
    }

    /// A row that reads INBOX, which other rows fill with any number of messages. The fsync mode does not affect it.
    const fn polls(mut self) -> Self {
        self.optimized = false;
        self.new_server().message_bytes(2048)
    }

    const fn after_pause(mut self) -> Self {
        self.optimized = false;
        self.message_bytes(600).repeats(5).once().on_request()
    }

    const fn between(mut self, dovecot: ServerVariant, facteur: ServerVariant) -> Self {
        self.sides = (Some(dovecot), facteur);
        self.optimized = false;
        self
    }

    /// Measures only Facteur. Adversarial input, for example, is not run against other servers.
    const fn alone(mut self) -> Self {
        self.sides = (None, ServerVariant::Facteur);
        self.optimized = false;
        self
    }

    /// A search over enough messages to justify an index. They are short, because Dovecot's Xapian plugin takes a tenth
    /// of a second for one of 8 KiB.
    const fn searches_many(self) -> Self {
        self.prepare(Preparation::Indexed).message_bytes(1536).repeats(10).on_request()
    }

    /// A listing of so many mailboxes that they need special setup. The fsync mode does not affect it.
    const fn lists_many(self) -> Self {
        self.between(ServerVariant::DovecotOptimized, ServerVariant::Facteur)
            .prepare(Preparation::Listed)
            .repeats(10)
            .on_request()
    }

    /// Returns the name that selects it on the command line.
    #[must_use]
    pub fn name(&self) -> String {
        let tls = if self.tls { "+tls" } else { "" };
        let mix = if self.size_mix { "+mix" } else { "" };
        let side = match self.sides {
            (Some(ServerVariant::DovecotHibernating), _) => "+hibernating",
            (Some(ServerVariant::DovecotXapian), _) => "+xapian",
            (Some(ServerVariant::FacteurWithoutTextIndex), _) => "+no-index",
            (_, ServerVariant::FacteurWithoutLoginCache) => "+no-cache",
            _ => "",
        };
        format!("{}{mix}{tls}{side}", self.load_name())
    }

    /// Returns its name for the load generator.
    #[must_use]
    pub fn load_name(&self) -> String {
        format!("{}:{}", self.load, self.number)
    }

    /// Returns its title, with the actual number if it was scaled down.
    #[must_use]
    pub fn title(&self) -> String {
        if self.scaled { format!("{} (here {})", self.text, self.number) } else { self.text.to_owned() }
    }

    /// Returns the number in its name: of connections, messages, mailboxes or sessions.
    #[must_use]
    pub fn number(&self) -> usize {
        self.number
    }

    /// Returns its index among all rows.
    #[must_use]
    pub fn number_in_table(&self) -> usize {
        let mut rows = GROUPS.iter().copied().flatten();
        rows.position(|row| row.text == self.text).unwrap_or_default()
    }

    /// Returns the servers that it is measured on.
    #[must_use]
    pub fn variants(&self) -> Vec<ServerVariant> {
        let (dovecot, facteur) = self.sides;
        let optimized = self.optimized.then_some(ServerVariant::DovecotOptimized);
        let zstd = (self.optimized && self.size_mix).then_some(ServerVariant::DovecotZstd);
        dovecot.into_iter().chain(optimized).chain(zstd).chain([facteur]).collect()
    }

    /// Returns whether it applies to the cluster, which has default settings and no Sieve scripts.
    #[must_use]
    pub fn suits_cluster(&self) -> bool {
        self.sides.1 == ServerVariant::Facteur
    }

    /// Returns the Dovecot configuration of the first column, if any, and Facteur's.
    #[must_use]
    pub fn sides(&self) -> (Option<ServerVariant>, ServerVariant) {
        self.sides
    }

    /// Compares with another build of Facteur instead of Dovecot.
    #[must_use]
    pub fn against_baseline(&self) -> Self {
        let (_, facteur) = self.sides;
        self.clone().between(facteur.baseline(), facteur)
    }

    /// Scales down its messages or idle sessions.
    #[must_use]
    pub fn smaller(&self, divisor: usize) -> Self {
        let mut row = self.clone();
        if self.number >= 100 && divisor > 1 {
            row.number = (self.number / divisor).max(10);
            row.scaled = true;
            // Facteur does not index an account for a small mailbox.
            if row.preparation == Preparation::Indexed {
                row.number = row.number.max(1_000);
            }
        }
        row
    }
}

/// Returns the groups that have a row named by one of these words; without words, all except the slow ones. A word that
/// is no row's full name is a prefix.
#[must_use]
pub fn chosen(words: &[String]) -> Vec<&'static [Row]> {
    let is_full_name = |word: &String| GROUPS.iter().copied().flatten().any(|row| row.name() == *word);
    let is_chosen = |row: &Row| {
        words.iter().any(|word| {
            if is_full_name(word) { row.name() == *word } else { row.name().starts_with(word.as_str()) }
        })
    };
    let groups = GROUPS.iter().copied();
    groups
        .filter(|group| {
            if words.is_empty() {
                group.iter().all(|row| !row.on_request)
            } else {
                group.iter().any(is_chosen)
            }
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn row_names_and_titles_are_unique() {
        let rows = || GROUPS.iter().copied().flatten();
        let names: BTreeSet<String> = rows().map(Row::name).collect();
        let texts: BTreeSet<&str> = rows().map(|row| row.text).collect();
        assert_eq!((names.len(), texts.len()), (rows().count(), rows().count()));
    }

    #[test]
    fn choosing_a_row_includes_its_group() {
        let chosen = chosen(&["fetch-list-first".to_owned()]);
        let names: Vec<String> = chosen.iter().copied().flatten().map(Row::name).collect();
        assert_eq!(names, ["fill:10000", "fetch-list-first:10000"]);
    }

    #[test]
    fn rows_with_other_settings_skip_the_cluster() {
        let skipped = GROUPS.iter().copied().flatten().filter(|row| !row.suits_cluster());
        let names: Vec<String> = skipped.map(Row::name).collect();
        assert_eq!(names, ["login:32+no-cache", "lmtp-filed:32"]);
    }

    #[test]
    fn slow_rows_must_be_named() {
        let names = |words: &[&str]| -> Vec<String> {
            let words: Vec<String> = words.iter().map(|word| (*word).to_owned()).collect();
            chosen(&words).into_iter().flatten().map(Row::name).collect()
        };
        assert!(!names(&[]).contains(&"pass-memory:150".to_owned()));
        assert_eq!(names(&["pass-memory"]), ["pass-memory:150"]);
        assert_eq!(names(&["search-text:10000"]), ["search-text:10000"]);
    }
}
