//! S3 credentials from the standard AWS environment variables.

/// An access key.
pub struct S3Login {
    /// The key's id.
    pub key_id: String,
    /// The secret.
    pub secret: String,
    /// The session token of temporary credentials.
    pub token: Option<String>,
}

impl S3Login {
    /// Returns the access key from the environment, if one is set.
    #[must_use]
    pub fn of_environment() -> Option<Self> {
        Some(Self {
            key_id: aws_variable("AWS_ACCESS_KEY_ID")?,
            secret: aws_variable("AWS_SECRET_ACCESS_KEY")?,
            token: aws_variable("AWS_SESSION_TOKEN"),
        })
    }
}

/// Returns one of the environment variables that AWS SDKs read, unless it is unset or empty.
#[must_use]
pub fn aws_variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
