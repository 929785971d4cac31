//! The records of one partition in a Fetch response: pieces that are shared, not joined.

use std::fmt;

use bytes::{Bytes, BytesMut};

use super::{DecodeError, EncodeError, Field, Kind, Layout, Reader, Writer};

/// Record batches as a rope. Cloning copies no record bytes. Encoded as empty, never as null, when nothing is in it:
/// null records crash clients.
#[derive(Clone, Default)]
pub struct Records {
    chunks: Vec<Bytes>,
    byte_count: usize,
}

impl Records {
    /// No records.
    pub const EMPTY: Records = Records { chunks: Vec::new(), byte_count: 0 };

    /// Appends whole batches. Empty pieces are dropped.
    pub fn push(&mut self, chunk: Bytes) {
        if !chunk.is_empty() {
            self.byte_count += chunk.len();
            self.chunks.push(chunk);
        }
    }

    /// Bytes in all pieces together.
    pub fn len(&self) -> usize {
        self.byte_count
    }

    /// Whether there are no bytes.
    pub fn is_empty(&self) -> bool {
        self.byte_count == 0
    }

    /// The pieces in order.
    pub fn chunks(&self) -> &[Bytes] {
        &self.chunks
    }

    /// All bytes in one piece; copies only when there are several.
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
    /// Equal bytes, however they are cut into pieces.
    fn eq(&self, other: &Self) -> bool {
        fn bytes(records: &Records) -> impl Iterator<Item = &u8> {
            records.chunks.iter().flatten()
        }
        self.byte_count == other.byte_count && bytes(self).eq(bytes(other))
    }
}

impl fmt::Debug for Records {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Records({} bytes in {} pieces)", self.byte_count, self.chunks.len())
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
        writer.put_length(self.byte_count, layout.flexible)?;
        for chunk in &self.chunks {
            writer.put_bytes(chunk);
        }
        Ok(())
    }
}
