//! A read-only file whose bytes a function derives from those of another file.

use std::fmt;
use std::io::ErrorKind;
use std::path::Path;

use bytes::Bytes;

use super::{DiskError, DiskFile};

pub(crate) struct DerivedFile<F> {
    pub(crate) path: String,
    pub(crate) length: u64,
    /// Returns exactly the bytes with the given position and length, which are within the file.
    pub(crate) read: F,
}

/// Fails an attempt to change `path`.
pub(crate) fn reject_change<T>(path: &str) -> Result<T, DiskError> {
    Err(DiskError::from_io("change", Path::new(path), ErrorKind::ReadOnlyFilesystem.into()))
}

impl<F: Fn(u64, usize) -> Result<Bytes, DiskError> + Send + Sync> DiskFile for DerivedFile<F> {
    fn len(&self) -> u64 {
        self.length
    }

    fn read_at(&self, position: u64, at_least: usize, at_most: usize) -> Result<Bytes, DiskError> {
        let available = usize::try_from(self.length.saturating_sub(position)).unwrap_or(usize::MAX);
        if at_least > available {
            let (file, length) = (self.path.clone(), self.length);
            return Err(DiskError::PastEnd { file, length, position, requested: at_least });
        }
        (self.read)(position, at_most.clamp(at_least, available))
    }

    fn append(&self, _buffers: &[Bytes]) -> Result<u64, DiskError> {
        reject_change(&self.path)
    }

    fn write_at(&self, _position: u64, _bytes: &[u8]) -> Result<(), DiskError> {
        reject_change(&self.path)
    }

    fn truncate(&self, _length: u64) -> Result<(), DiskError> {
        reject_change(&self.path)
    }

    fn sync(&self) -> Result<(), DiskError> {
        reject_change(&self.path)
    }
}

impl<F> fmt::Debug for DerivedFile<F> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.path)
    }
}
