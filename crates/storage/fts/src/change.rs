//! Adds messages to the index and removes them.

use parking_lot::MutexGuard;
use tantivy::indexer::{IndexWriterOptions, LogMergePolicy};
use tantivy::{IndexWriter, TantivyDocument, Term};

use crate::error::Error;
use crate::grams::MessageText;
use crate::index::TextIndex;
use crate::{ContentKey, OwnerKey};

/// The writer's memory budget, the minimum that Tantivy accepts.
const MEMORY_BYTES: usize = 16 * 1024 * 1024;

/// Commit after this many bytes, since input that outpaces the writer queues in memory.
const UNWRITTEN_BYTES_MAX: usize = 32 * 1024 * 1024;

/// Segments of up to this many messages are merged with each other. With Tantivy's default of 10,000, every seventh small
/// batch would rewrite most of an index.
const SMALLEST_TIER_MESSAGES: u32 = 128;

/// Segments whose sizes differ by up to this power of two are merged with each other.
const TIER_WIDTH_LOG2: f64 = 2.0;

/// A batch of index updates, normally invisible until [`commit`](Self::commit). Part of an abandoned batch may become
/// visible later.
pub struct Change<'a> {
    index: &'a TextIndex,
    writer: IndexWriter,
    unwritten_bytes: usize,
    _one_at_a_time: MutexGuard<'a, ()>,
}

impl TextIndex {
    /// Begins a batch. Only one runs at a time; it holds a few threads and tens of MiB of memory.
    ///
    /// # Errors
    ///
    /// If the directory is not writable.
    pub fn change(&self) -> Result<Change<'_>, Error> {
        let one_at_a_time = self.changing.lock();
        let options = IndexWriterOptions::builder()
            .memory_budget_per_thread(MEMORY_BYTES)
            .num_worker_threads(1)
            .num_merge_threads(1)
            .build();
        let writer = self.index.writer_with_options(options)?;
        let mut policy = LogMergePolicy::default();
        policy.set_min_layer_size(SMALLEST_TIER_MESSAGES);
        policy.set_level_log_size(TIER_WIDTH_LOG2);
        // Deleted documents must be purged from disk even if their segment is large.
        policy.set_del_docs_ratio_before_merge(f32::MIN_POSITIVE);
        writer.set_merge_policy(Box::new(policy));
        Ok(Change { index: self, writer, unwritten_bytes: 0, _one_at_a_time: one_at_a_time })
    }
}

impl Change<'_> {
    /// Adds a message's header and body text.
    pub fn add(
        &mut self,
        owner: OwnerKey,
        content: ContentKey,
        header: &MessageText,
        body: &MessageText,
    ) -> Result<(), Error> {
        let fields = self.index.fields;
        let (high, low) = content.halves();
        let mut message = TantivyDocument::default();
        message.add_bytes(fields.owner, &owner.0);
        message.add_u64(fields.content_high, high);
        message.add_u64(fields.content_low, low);
        for (text, grams, words) in
            [(header, fields.header, fields.header_words), (body, fields.body, fields.body_words)]
        {
            message.add_text(grams, &text.grams);
            self.unwritten_bytes += text.grams.len();
            let mut term = owner.0.to_vec();
            for word in &text.words {
                term.truncate(owner.0.len());
                term.extend_from_slice(word.as_bytes());
                message.add_bytes(words, &term);
                self.unwritten_bytes += term.len();
            }
        }
        self.writer.add_document(message)?;
        if self.unwritten_bytes > UNWRITTEN_BYTES_MAX {
            self.writer.commit()?;
            self.unwritten_bytes = 0;
        }
        Ok(())
    }

    /// Deletes all currently indexed messages of an account.
    pub fn forget(&mut self, owner: OwnerKey) {
        let term = Term::from_field_bytes(self.index.fields.owner, &owner.0);
        self.writer.delete_term(term);
    }

    /// Commits the batch and waits for segment merges.
    ///
    /// # Errors
    ///
    /// If the disk is full or fails. The index is then unchanged.
    pub fn commit(mut self) -> Result<(), Error> {
        self.writer.commit()?;
        self.writer.wait_merging_threads()?;
        self.index.reader.reload()?;
        Ok(())
    }
}
