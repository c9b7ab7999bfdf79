//! An in-memory bucket on a replica's clock. It counts requests as S3 does, and fails on demand.

use std::collections::HashMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, UNIX_EPOCH};

use async_trait::async_trait;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use object_store::memory::InMemory;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, ListResult, MultipartUpload, ObjectMeta, ObjectStore,
    PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};

use super::replica::Replica;
use crate::source::Source;

const PAGE_OBJECTS: usize = 1_000;

#[derive(Clone, Default)]
pub(super) struct Bucket {
    pub(super) replica: Arc<Replica>,
    files: Arc<InMemory>,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) requests: usize,
    pub(super) written_pack_bytes: usize,
    /// Every request after this many fails.
    pub(super) requests_max: Option<usize>,
    pub(super) refuses_deletes: bool,
    pub(super) refuses_packs: bool,
    modified: HashMap<Path, Duration>,
}

impl Bucket {
    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("lock is not poisoned")
    }

    fn request(&self) -> Result<()> {
        let mut state = self.state();
        state.requests += 1;
        match state.requests_max {
            Some(max) if state.requests > max => Err(refusal()),
            _ => Ok(()),
        }
    }
}

fn refusal() -> Error {
    Error::Generic { store: "bucket", source: "refused".into() }
}

impl fmt::Debug for Bucket {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("bucket")
    }
}

impl fmt::Display for Bucket {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, formatter)
    }
}

#[async_trait]
impl ObjectStore for Bucket {
    async fn put_opts(&self, path: &Path, data: PutPayload, options: PutOptions) -> Result<PutResult> {
        tokio::task::yield_now().await;
        self.request()?;
        let now = Duration::from_millis(self.replica.now().0);
        self.state().modified.insert(path.clone(), now);
        if path.as_ref().contains("/packs/") {
            if self.state().refuses_packs {
                return Err(refusal());
            }
            self.state().written_pack_bytes += data.content_length();
        }
        self.files.put_opts(path, data, options).await
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        tokio::task::yield_now().await;
        self.request()?;
        self.files.get_opts(path, options).await
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let bucket = self.clone();
        let paths = paths.map(move |path| {
            bucket.request()?;
            if bucket.state().refuses_deletes { Err(refusal()) } else { path }
        });
        self.files.delete_stream(paths.boxed())
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let bucket = self.clone();
        let files = self.files.list(prefix).enumerate().map(move |(number, file)| {
            if number > 0 && number.is_multiple_of(PAGE_OBJECTS) {
                bucket.request()?;
            }
            let mut file = file?;
            file.last_modified = (UNIX_EPOCH + bucket.state().modified[&file.location]).into();
            Ok(file)
        });
        stream::iter(self.request().err().map(Err)).chain(files).boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        self.request()?;
        self.files.list_with_delimiter(prefix).await
    }

    async fn put_multipart_opts(&self, _: &Path, _: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        Err(refusal())
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Result<()> {
        Err(refusal())
    }
}
