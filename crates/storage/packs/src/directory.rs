//! A directory as an object store. On a network share, any call can hang.

use std::fmt;
use std::fs::{self, DirBuilder, File, OpenOptions};
use std::io::{self, Write};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};

use async_trait::async_trait;
use bulkhead::Bulkhead;
use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::{
    CopyOptions, Error, GetOptions, GetResult, GetResultPayload, ListResult, MultipartUpload, ObjectMeta,
    ObjectStore, ObjectStoreExt, PutMode, PutMultipartOptions, PutOptions, PutPayload, PutResult, Result,
};

/// Entries of a listing that are read with one permit.
const PAGE_ENTRIES: usize = 1024;

/// Makes every call of [`LocalFileSystem`] within the directory's bulkhead. `object_store`'s own `LimitStore` would free a permit
/// when the caller gives up.
#[derive(Clone, Debug)]
pub(crate) struct Directory {
    pub(crate) files: LocalFileSystem,
    pub(crate) bulkhead: Bulkhead,
}

impl Directory {
    async fn call<T, F>(&self, path: &Path, call: impl FnOnce(LocalFileSystem, Path) -> F) -> Result<T>
    where
        T: Send + 'static,
        F: Future<Output = Result<T>> + Send + 'static,
    {
        self.bulkhead.run(call(self.files.clone(), path.clone())).await?
    }
}

impl fmt::Display for Directory {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.files, formatter)
    }
}

#[async_trait]
impl ObjectStore for Directory {
    async fn put_opts(&self, path: &Path, data: PutPayload, options: PutOptions) -> Result<PutResult> {
        if options.mode != PutMode::Overwrite {
            return Err(unsupported("conditional writes are not used"));
        }
        let put = |files: LocalFileSystem, path: Path| async move {
            let path = files.path_to_filesystem(&path)?;
            let written = tokio::task::spawn_blocking(move || write_private(&path, &data)).await;
            let written = written.unwrap_or_else(|error| Err(io::Error::other(error)));
            written.map_err(|source| Error::Generic { store: "file system", source: source.into() })?;
            Ok::<_, Error>(PutResult { e_tag: None, version: None, extensions: Default::default() })
        };
        self.call(path, put).await
    }

    async fn get_opts(&self, path: &Path, options: GetOptions) -> Result<GetResult> {
        let get = |files: LocalFileSystem, path| async move {
            let is_head = options.head;
            let mut found = files.get_opts(&path, options).await?;
            // The caller would read the open file outside the bulkhead.
            let file = GetResult {
                payload: std::mem::replace(&mut found.payload, payload(Bytes::new())),
                meta: found.meta.clone(),
                range: found.range.clone(),
                attributes: Default::default(),
                extensions: Default::default(),
            };
            if !is_head {
                found.payload = payload(file.bytes().await?);
            }
            Ok(found)
        };
        self.call(path, get).await
    }

    async fn get_ranges(&self, path: &Path, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
        let ranges = ranges.to_vec();
        let get = |files: LocalFileSystem, path| async move { files.get_ranges(&path, &ranges).await };
        self.call(path, get).await
    }

    fn delete_stream(&self, paths: BoxStream<'static, Result<Path>>) -> BoxStream<'static, Result<Path>> {
        let this = self.clone();
        let delete =
            |files: LocalFileSystem, path: Path| async move { files.delete(&path).await.map(|()| path) };
        let deleted = paths.and_then(move |path| {
            let this = this.clone();
            async move { this.call(&path, delete).await }
        });
        deleted.boxed()
    }

    fn list(&self, prefix: Option<&Path>) -> BoxStream<'static, Result<ObjectMeta>> {
        let pages = self.files.list(prefix).ready_chunks(PAGE_ENTRIES);
        let bulkhead = self.bulkhead.clone();
        let pages = stream::try_unfold((pages, bulkhead), |(pages, bulkhead)| async move {
            let (page, pages) = bulkhead.run(pages.into_future()).await?;
            Ok::<_, Error>(page.map(|page| (stream::iter(page), (pages, bulkhead))))
        });
        pages.try_flatten().boxed()
    }

    async fn list_with_delimiter(&self, prefix: Option<&Path>) -> Result<ListResult> {
        let list = |files: LocalFileSystem, path| async move { files.list_with_delimiter(Some(&path)).await };
        self.call(prefix.unwrap_or(&Path::default()), list).await
    }

    async fn put_multipart_opts(&self, _: &Path, _: PutMultipartOptions) -> Result<Box<dyn MultipartUpload>> {
        Err(unsupported("multipart uploads are not used"))
    }

    async fn copy_opts(&self, _: &Path, _: &Path, _: CopyOptions) -> Result<()> {
        Err(unsupported("copies are not used"))
    }
}

/// Replaces a file atomically and durably. Only the owner can read it and its new directories, whereas [`LocalFileSystem`] would
/// leave that to the umask.
fn write_private(path: &std::path::Path, data: &PutPayload) -> io::Result<()> {
    let parent = path.parent().unwrap_or(path);
    let missing = parent.ancestors().take_while(|directory| !directory.exists()).count();
    if missing > 0 {
        DirBuilder::new().recursive(true).mode(0o700).create(parent)?;
    }
    // Listings omit names that end in `#` and digits.
    let mut staging = path.as_os_str().to_owned();
    staging.push(format!("#{}", u128::from_be_bytes(crate::file::new_id())));
    let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(&staging)?;
    let written = data.iter().try_for_each(|part| file.write_all(part)).and_then(|()| file.sync_all());
    // Some network file systems upload a file when it is closed.
    drop(file);
    written.and_then(|()| fs::rename(&staging, path)).inspect_err(|_| drop(fs::remove_file(&staging)))?;
    parent.ancestors().take(missing + 1).try_for_each(|directory| File::open(directory)?.sync_all())
}

fn payload(bytes: Bytes) -> GetResultPayload {
    GetResultPayload::Stream(stream::iter([Ok(bytes)]).boxed())
}

fn unsupported(reason: &'static str) -> Error {
    Error::NotSupported { source: reason.into() }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::future::join_all;
    use rustix::fs::{CWD, Mode, mkfifoat};

    use super::*;
    use crate::Location;

    /// Opening a FIFO without a writer hangs, as a file on a dead share does.
    #[test]
    fn abandoned_reads_of_a_hung_directory_leave_threads_to_others() {
        let directory = tempfile::tempdir().expect("a directory");
        mkfifoat(CWD, directory.path().join("hung"), Mode::RUSR).expect("a FIFO");
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.max_blocking_threads(Location::THREADS_MAX + 1).enable_time();
        let runtime = builder.build().expect("a runtime");
        let read = || async {
            let files = Location::Directory(directory.path().to_owned()).open().expect("opened");
            tokio::time::timeout(Duration::from_millis(1), files.get(&Path::from("hung"))).await.is_err()
        };
        let (timed_out, other) = runtime.block_on(async {
            let timed_out = join_all((0..4 * Location::THREADS_MAX).map(|_| read())).await;
            let other = tokio::task::spawn_blocking(|| ());
            (timed_out, tokio::time::timeout(Duration::from_secs(30), other).await)
        });
        runtime.shutdown_background();
        assert!(timed_out.into_iter().all(|timed_out| timed_out) && other.is_ok());
    }
}
