//! Values that are loaded from files and reloaded when the files change, so that certificates and keys can be
//! renewed without a restart.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;

/// The minimum time between two checks for changed files.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The value that was most recently loaded successfully from a set of files.
#[derive(Debug)]
pub(crate) struct Reloadable<T> {
    /// The listener that uses the files, for log messages.
    listener: String,
    files: Vec<PathBuf>,
    current: Mutex<LoadedValue<T>>,
}

#[derive(Debug)]
struct LoadedValue<T> {
    value: Arc<T>,
    modified_at: Vec<Option<SystemTime>>,
    checked_at: Instant,
    /// The error of the last failed reload, so that the same error is logged only once. Empty after a
    /// successful load.
    last_error: String,
}

impl<T> Reloadable<T> {
    /// Loads the value for the first time.
    ///
    /// # Errors
    /// The error that `load` returns.
    pub(crate) fn read(
        listener: &str,
        files: Vec<PathBuf>,
        load: impl FnOnce() -> Result<T, String>,
    ) -> Result<Reloadable<T>, String> {
        // Read the modification times first, so that a file that changes during the load is reloaded later.
        let modified_at = modification_times(&files);
        let value = Arc::new(load()?);
        let current =
            LoadedValue { value, modified_at, checked_at: Instant::now(), last_error: String::new() };
        Ok(Reloadable { listener: listener.to_owned(), files, current: Mutex::new(current) })
    }

    /// Returns the current value, after reloading it if a check is due and a file has changed. If `load`
    /// fails, the previous value is kept and the next check tries again.
    pub(crate) fn get(&self, load: impl FnOnce() -> Result<T, String>) -> Arc<T> {
        let mut current = self.current.lock();
        if !self.files.is_empty() && current.checked_at.elapsed() >= CHECK_INTERVAL {
            current.checked_at = Instant::now();
            let modified_at = modification_times(&self.files);
            if modified_at != current.modified_at {
                match load() {
                    Ok(value) => {
                        (current.value, current.modified_at) = (Arc::new(value), modified_at);
                        current.last_error.clear();
                        tracing::info!(listener = %self.listener, files = ?self.files, "reloaded changed files");
                    }
                    // The files may be partly written or not yet readable. Keep the previous value.
                    Err(error) if error != current.last_error => {
                        tracing::warn!(%error, "cannot reload changed files; continuing with the previous contents");
                        current.last_error = error;
                    }
                    Err(_) => {}
                }
            } else {
                // The previous files are back.
                current.last_error.clear();
            }
        }
        Arc::clone(&current.value)
    }

    /// Returns why the changed files cannot be loaded, while that is so.
    pub(super) fn reload_error(&self) -> Option<String> {
        Some(self.current.lock().last_error.clone()).filter(|error| !error.is_empty())
    }

    /// Returns the current value without checking the files.
    pub(super) fn cached(&self) -> Arc<T> {
        Arc::clone(&self.current.lock().value)
    }

    /// Replaces the value until the files change again.
    pub(crate) fn set(&self, value: T) {
        self.current.lock().value = Arc::new(value);
    }
}

/// Returns the modification time of each file, or `None` for a file whose metadata cannot be read.
fn modification_times(files: &[PathBuf]) -> Vec<Option<SystemTime>> {
    files.iter().map(|path| std::fs::metadata(path).and_then(|file| file.modified()).ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_file_is_reloaded_once_it_loads_successfully() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("file");
        let load = || {
            let text = std::fs::read_to_string(&path).map_err(|error| error.to_string())?;
            if text.is_empty() { Err("half written".to_owned()) } else { Ok(text) }
        };
        let mut modified = SystemTime::now();
        let mut write = |text: &str| {
            std::fs::write(&path, text).unwrap();
            modified += Duration::from_secs(1);
            std::fs::File::options().write(true).open(&path).unwrap().set_modified(modified).unwrap();
        };
        write("old");
        let reloadable = Reloadable::read("X", vec![path.clone()], load).unwrap();
        let get_after_interval = || {
            reloadable.current.lock().checked_at = Instant::now().checked_sub(CHECK_INTERVAL).unwrap();
            reloadable.get(load).to_string()
        };
        write("new");
        assert_eq!(*reloadable.get(load), "old", "files are checked only once per interval");
        assert_eq!(get_after_interval(), "new");
        write("");
        assert_eq!(get_after_interval(), "new", "a failed reload keeps the previous value");
        // A failed load is retried even if the modification time stays the same, as it does after a `chown`.
        let unchanged = std::fs::metadata(&path).unwrap().modified().unwrap();
        std::fs::write(&path, "newest").unwrap();
        std::fs::File::options().write(true).open(&path).unwrap().set_modified(unchanged).unwrap();
        assert_eq!(get_after_interval(), "newest");
    }
}
