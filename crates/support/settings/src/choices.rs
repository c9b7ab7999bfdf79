//! Options with a closed set of values.

use std::fmt;

use crate::value::{Value, quoted};

/// Declares an enum whose variants are keywords in the settings.
macro_rules! choice {
    ($(#[$about:meta])* $name:ident { $($(#[$docs:meta])* $variant:ident = $word:literal,)* }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name {
            $($(#[$docs])* $variant,)*
        }

        impl $name {
            /// Every value, in order.
            pub const ALL: &'static [Self] = &[$(Self::$variant),*];

            /// Returns the choice's keyword in the settings.
            pub const fn word(self) -> &'static str {
                match self {
                    $(Self::$variant => $word,)*
                }
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(self.word())
            }
        }

        impl Value for $name {
            fn form() -> String {
                let words: Vec<String> = Self::ALL.iter().map(|choice| format!("\"{choice}\"")).collect();
                format!("one of {}", words.join(", "))
            }

            fn from_unquoted(words: &str) -> Result<Self, String> {
                let chosen = Self::ALL.iter().find(|choice| choice.word() == words.trim());
                chosen.copied().ok_or_else(|| format!("`{words}` is not {}", Self::form()))
            }

            fn to_toml(&self) -> String {
                quoted(self.word())
            }
        }
    };
}

choice! {
    /// A role of a process.
    Role {
        /// Serves IMAP, POP3 and ManageSieve to clients.
        Proxy = "proxy",
        /// Holds replicas of mail.
        Storage = "storage",
        /// Accepts mail over LMTP.
        Lmtp = "lmtp",
    }
}

choice! {
    /// How telemetry reaches a collector.
    OtlpProtocol {
        /// OTLP over gRPC, usually on port 4317.
        Grpc = "grpc",
        /// OTLP over HTTP, usually on port 4318.
        HttpProtobuf = "http/protobuf",
    }
}

choice! {
    /// A kind of telemetry.
    OtlpSignal {
        /// The spans of sampled commands.
        Traces = "traces",
        /// The metrics that Prometheus can scrape.
        Metrics = "metrics",
        /// The general log.
        Logs = "logs",
    }
}

choice! {
    /// The minimum TLS version for clients.
    TlsVersion {
        /// TLS 1.2 (RFC 5246).
        Tls12 = "1.2",
        /// TLS 1.3 (RFC 8446).
        Tls13 = "1.3",
    }
}

choice! {
    /// A signature algorithm for access tokens (RFC 7518 §3.1, RFC 8037 §3.1).
    TokenAlgorithm {
        /// RSA, PKCS #1, with SHA-256.
        Rs256 = "RS256",
        /// RSA, PKCS #1, with SHA-384.
        Rs384 = "RS384",
        /// RSA, PKCS #1, with SHA-512.
        Rs512 = "RS512",
        /// RSA, PSS, with SHA-256.
        Ps256 = "PS256",
        /// RSA, PSS, with SHA-384.
        Ps384 = "PS384",
        /// RSA, PSS, with SHA-512.
        Ps512 = "PS512",
        /// ECDSA on P-256.
        Es256 = "ES256",
        /// ECDSA on P-384.
        Es384 = "ES384",
        /// Ed25519.
        EdDsa = "EdDSA",
    }
}

choice! {
    /// The field of a client certificate that names the account.
    CertificateName {
        /// The mail address (`rfc822Name`).
        Email = "email",
        /// The common name.
        CommonName = "common-name",
    }
}

choice! {
    /// A source of users.
    UserSource {
        /// Local accounts with their own passwords.
        Accounts = "accounts",
        /// An LDAP directory.
        Ldap = "ldap",
        /// An SQL database.
        Sql = "sql",
        /// A file in the format of Dovecot's passwd-file.
        PasswdFile = "passwd-file",
    }
}

choice! {
    /// The engine for the tables, which can be rebuilt from the log and snapshots.
    TableEngine {
        /// On disk, with sled; rebuilt after a power loss.
        Sled = "sled",
        /// On disk, with fjall; kept after a power loss.
        Fjall = "fjall",
        /// In memory; rebuilt at each start.
        Memory = "memory",
        /// The engine of the existing tables, or else the best one on disk that the memory budget allows.
        Auto = "auto",
    }
}

choice! {
    /// How a leader confirms its leadership before serving a read.
    ReadPolicy {
        /// With a lease, which assumes bounded clock drift.
        Lease = "lease",
        /// With a quorum round for each read (Raft's read index), which assumes nothing about clocks.
        ReadIndex = "read-index",
    }
}

choice! {
    /// The reply to a delivery for an account that is over quota.
    OverQuota {
        /// A transient failure: 452 (RFC 3463 X.2.2).
        Defer = "defer",
        /// A permanent failure: 552.
        Refuse = "refuse",
    }
}

choice! {
    /// The TLS mode for the smarthost.
    SmarthostTls {
        /// No TLS.
        None = "none",
        /// Mandatory STARTTLS (RFC 3207).
        StartTls = "starttls",
        /// Implicit TLS (RFC 8314 §3.3).
        Implicit = "implicit",
    }
}

choice! {
    /// The source of the credentials for S3.
    S3CredentialSource {
        /// An access key from the settings or the environment.
        AccessKey = "access-key",
        /// STS with a web identity token, as for IAM roles for service accounts (IRSA).
        WebIdentity = "web-identity",
        /// The EKS Pod Identity agent.
        PodIdentity = "pod-identity",
        /// The EC2 instance metadata service.
        InstanceRole = "instance-role",
    }
}

choice! {
    /// The protocol for delivering mail to another server.
    MailProtocol {
        /// LMTP (RFC 2033).
        Lmtp = "lmtp",
        /// SMTP (RFC 5321).
        Smtp = "smtp",
    }
}

choice! {
    /// The format of log lines.
    LogFormat {
        /// Human-readable text.
        Text = "text",
        /// One JSON object per line.
        Json = "json",
    }
}

choice! {
    /// The minimum level to log.
    LogLevel {
        /// Only failures that need an operator.
        Error = "error",
        /// Also potential problems.
        Warn = "warn",
        /// Also normal operation.
        Info = "info",
        /// Also details for troubleshooting.
        Debug = "debug",
        /// Everything.
        Trace = "trace",
    }
}

choice! {
    /// With whom users share mailboxes.
    SharingScope {
        /// `domain` in a new cluster, and `anywhere` in one that was created before the setting existed.
        Auto = "auto",
        /// With nobody.
        Off = "off",
        /// With users of the same domain.
        Domain = "domain",
        /// With any user.
        Anywhere = "anywhere",
    }
}
