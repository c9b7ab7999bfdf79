//! Finds the passage of an extract from which JMAP makes a snippet.

use account_store::{GroupContent, Owner};
use mail_message::search::visible::TextSearch;
use mailstore::{BlobId, StoreError};

use super::MessageBody;
use crate::service::SearchService;

/// The extract is searched in steps of this size.
const STEP_BYTES: usize = 1024;
/// The text on either side of the step in which a match ends. It holds the start of the match, and a snippet's context.
const MARGIN_BYTES: usize = 1024;

impl SearchService {
    /// Returns for each body the text of its attachments around one of the folded terms. It is empty if there is no match, if attachments
    /// are not searched, or once the time of one search is used up.
    ///
    /// # Errors
    /// If the extractor fails, or a message cannot be read.
    pub async fn excerpts(
        &self,
        owner: Owner,
        bodies: &[BlobId],
        terms: &[String],
    ) -> Result<Vec<String>, StoreError> {
        let mut excerpts = vec![String::new(); bodies.len()];
        let Some(attachments) = &self.attachments else {
            return Ok(excerpts);
        };
        let budget = self.new_budget();
        for (blob, excerpt) in bodies.iter().zip(&mut excerpts) {
            if budget.check().is_err() {
                tracing::debug!(account = %owner.account, "snippets are at the time limit of a search; skipping further attachments");
                break;
            }
            let message = MessageBody { group: owner.group, account: owner.account, blob: *blob };
            let extract = attachments.extract(message, Some(&budget)).await?;
            let terms = terms.to_vec();
            let budget = budget.clone();
            let find = move |_: &GroupContent| {
                let text = String::from_utf8_lossy(&extract);
                let found = terms.iter().find_map(|term| budget.spend(|| Ok(passage(&text, term))).ok()?);
                Ok(found.unwrap_or_default().to_owned())
            };
            *excerpt = self.store.search_content(owner, find).await?;
        }
        Ok(excerpts)
    }
}

fn passage<'a>(text: &'a str, term: &str) -> Option<&'a str> {
    let mut search = TextSearch::default();
    let mut start = 0;
    while start < text.len() {
        let end = text.floor_char_boundary(start + STEP_BYTES);
        if search.push(&text[start..end], term) {
            let first = text.floor_char_boundary(start.saturating_sub(MARGIN_BYTES));
            return Some(&text[first..text.floor_char_boundary(end + MARGIN_BYTES)]);
        }
        start = end;
    }
    None
}
