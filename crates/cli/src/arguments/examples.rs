//! The `Examples:` sections of `--help`. A test parses every example.

pub const SERVE: &str = "\
Examples:
  facteur serve --config /etc/facteur/facteur.toml
  facteur serve --config /etc/facteur/facteur.toml --role proxy --role lmtp
  facteur serve --demo
  facteur serve --demo --nodes 3 --proxies 2 --data-dir facteur-cluster";

pub const DEMO: &str = "\
Examples:
  facteur demo
  facteur demo --nodes 3 --proxies 2 --data-dir facteur-cluster";

pub const CONFIG: &str = "\
Examples:
  facteur config sample > facteur.toml
  facteur config check --config facteur.toml --connect
  facteur config show --config facteur.toml -o json";

pub const PKI: &str = "\
Examples:
  facteur pki init --directory tls
  facteur pki issue storage node-1 --directory tls
  facteur pki issue server mail.example.org --directory tls
  facteur pki replace authority prepare --directory tls
  facteur pki secret --directory tls --host-name mail.example.org | kubectl apply -f -";

pub const SIEVE: &str = "\
Examples:
  facteur sieve check main.sieve
  facteur sieve test main.sieve message.eml --to anna@example.org --mailbox Lists";

pub const IDENTITY: &str = "\
Examples:
  facteur identity test jdoe --config /etc/facteur/facteur.toml
  facteur identity test john.doe@example.org --protocol lmtp --config /etc/facteur/facteur.toml";

pub const ENCRYPTION: &str = "\
Examples:
  facteur encryption key >> /etc/facteur/encryption.keys
  facteur encryption rotate --data-dir /var/lib/facteur
  facteur encryption status --data-dir /var/lib/facteur";

pub const REPAIR: &str = "\
Examples:
  facteur repair --data-dir /var/lib/facteur
  facteur repair --data-dir /var/lib/facteur --apply drop-affected";

pub const SALVAGE: &str = "\
Examples:
  facteur salvage --data-dir /var/lib/facteur --to /srv/salvaged --dry-run
  facteur salvage --data-dir /var/lib/facteur --to /srv/salvaged";

pub const IMPORT: &str = "\
Examples:
  facteur import anna@example.org --from imaps://old.example.org
  facteur import anna@example.org --from mbox:Takeout/Mail --dry-run
  facteur import --accounts accounts.txt --from maildir:/var/vmail/%d/%n
  facteur import --accounts accounts.txt --from imaps://old.example.org --master admin";

pub const EXPORT: &str = "\
Examples:
  facteur export anna@example.org --to maildir:/backup/anna
  facteur export anna@example.org --to zip:anna.zip
  facteur export anna@example.org --to zip:- --complete > order-17.zip
  facteur export --all --to mbox:/backup/%u
  facteur export anna@example.org --to imaps://old.example.org --only-new";
