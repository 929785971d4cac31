//! The records field of a fetch response, held as shared chunks so that batches need not be concatenated.

use std::fmt;

use bytes::{Bytes, BytesMut};

use super::{DecodeError, EncodeError, Field, Kind, Layout, Reader, Writer};

/// Record batches as a list of shared chunks. Cloning does not copy record data. An empty list is encoded
/// with length 0 rather than as null, because null records crash some clients.
#[derive(Clone, Default)]
pub struct Records {
    chunks: Vec<Bytes>,
    byte_count: usize,
    gap_bytes: usize,
}

impl Records {
    pub const EMPTY: Records = Records { chunks: Vec::new(), byte_count: 0, gap_bytes: 0 };

    /// Appends a chunk of complete batches. An empty chunk is ignored.
    pub fn push(&mut self, chunk: Bytes) {
        if !chunk.is_empty() {
            self.byte_count += chunk.len();
            self.chunks.push(chunk);
        }
    }

    /// Makes the encoding announce `bytes` more than the chunks have, and end with a [gap](Writer::put_gap) for them.
    pub fn set_gap(&mut self, bytes: usize) {
        self.gap_bytes = bytes;
    }

    /// Returns the total size of the chunks in bytes.
    pub fn len(&self) -> usize {
        self.byte_count
    }

    pub fn is_empty(&self) -> bool {
        self.byte_count == 0
    }

    /// Returns the chunks in order.
    pub fn chunks(&self) -> &[Bytes] {
        &self.chunks
    }

    /// Returns the records as one contiguous buffer. Copies only if there are several chunks.
    pub fn to_bytes(&self) -> Bytes {
        if let [only] = self.chunks.as_slice() {
            return only.clone();
        }
        let mut joined = BytesMut::with_capacity(self.byte_count);
        for chunk in &self.chunks {
            joined.extend_from_slice(chunk);
        }
        joined.freeze()
    }
}

impl From<Bytes> for Records {
    fn from(chunk: Bytes) -> Self {
        let mut records = Records::EMPTY;
        records.push(chunk);
        records
    }
}

impl FromIterator<Bytes> for Records {
    fn from_iter<I: IntoIterator<Item = Bytes>>(chunks: I) -> Self {
        let mut records = Records::EMPTY;
        for chunk in chunks {
            records.push(chunk);
        }
        records
    }
}

impl PartialEq for Records {
    /// Compares the bytes, ignoring chunk boundaries.
    fn eq(&self, other: &Self) -> bool {
        fn bytes(records: &Records) -> impl Iterator<Item = &u8> {
            records.chunks.iter().flatten()
        }
        self.byte_count == other.byte_count && bytes(self).eq(bytes(other))
    }
}

impl fmt::Debug for Records {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Records({} bytes in {} chunks)", self.byte_count, self.chunks.len())
    }
}

impl Field for Records {
    const KIND: Kind = Kind::Nullable(&Kind::Bytes);

    fn min_encoded_len(layout: Layout) -> usize {
        Bytes::min_encoded_len(layout)
    }

    fn read(reader: &mut Reader, layout: Layout) -> Result<Self, DecodeError> {
        let bytes = Option::<Bytes>::read(reader, layout.with_nullable(true))?;
        Ok(bytes.map(Records::from).unwrap_or_default())
    }

    fn write(&self, writer: &mut Writer, layout: Layout) -> Result<(), EncodeError> {
        writer.put_length(self.byte_count + self.gap_bytes, layout.flexible)?;
        for chunk in &self.chunks {
            writer.put_bytes(chunk);
        }
        if self.gap_bytes > 0 {
            writer.put_gap();
        }
        Ok(())
    }
}
