//! Responses that may exceed the maximum size of a gRPC message.

use bytes::{Bytes, BytesMut};
use futures::future::BoxFuture;
use mailstore::{StoreError, codec};

use crate::call::{ResponseFormat, Streamed};
use crate::generated::node::EncodedResponse;
use crate::status::{decoded, store_error};
use crate::wire::Wire;

/// Size in bytes of one chunk.
const CHUNK_BYTES: usize = 256 * 1024;

/// A value of any size, encoded as a whole and sent in chunks.
pub(super) struct Chunks;

impl<T: Wire<Bytes> + 'static> ResponseFormat<T, Streamed<EncodedResponse>> for Chunks {
    fn respond(result: T) -> Streamed<EncodedResponse> {
        split(result.to_wire())
    }

    fn receive(chunks: Streamed<EncodedResponse>) -> BoxFuture<'static, Result<T, StoreError>> {
        Box::pin(async move { decoded(reassemble(chunks).await?) })
    }
}

fn split(mut encoded: Bytes) -> Streamed<EncodedResponse> {
    let mut chunks = Vec::with_capacity(encoded.len() / CHUNK_BYTES + 1);
    while encoded.len() > CHUNK_BYTES {
        chunks.push(encoded.split_to(CHUNK_BYTES));
    }
    chunks.push(encoded);
    Streamed::of(futures::stream::iter(chunks.into_iter().map(|encoded| EncodedResponse { encoded })))
}

async fn reassemble(mut stream: Streamed<EncodedResponse>) -> Result<Bytes, StoreError> {
    let first = stream.message().await.map_err(|status| store_error(&status))?;
    let Some(first) = first else {
        return Ok(Bytes::new());
    };
    let mut more = stream.message().await.map_err(|status| store_error(&status))?;
    if more.is_none() {
        return Ok(first.encoded);
    }
    let mut encoded = BytesMut::from(&first.encoded[..]);
    while let Some(chunk) = more {
        if encoded.len() + chunk.encoded.len() > codec::ENCODED_BYTES_MAX {
            return Err(StoreError::Internal("response is too large".into()));
        }
        encoded.extend_from_slice(&chunk.encoded);
        more = stream.message().await.map_err(|status| store_error(&status))?;
    }
    Ok(encoded.freeze())
}
