//! What is read from files, and read again when they change: certificates and keys are renewed without a restart.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use parking_lot::Mutex;

/// Pause between two looks for changed files.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The newest good state of some files.
#[derive(Debug)]
pub(crate) struct Reloadable<T> {
    /// Whose files they are, for the log.
    listener: String,
    files: Vec<PathBuf>,
    current: Mutex<LoadedValue<T>>,
}

#[derive(Debug)]
struct LoadedValue<T> {
    value: Arc<T>,
    modified_at: Vec<Option<SystemTime>>,
    checked_at: Instant,
    /// Why changed files are not used yet, as it was logged.
    last_error: String,
}

impl<T> Reloadable<T> {
    /// Reads the files for the first time.
    ///
    /// # Errors
    /// Those of `load`.
    pub(crate) fn read(
        listener: &str,
        files: Vec<PathBuf>,
        load: impl FnOnce() -> Result<T, String>,
    ) -> Result<Reloadable<T>, String> {
        // Looked at first: what changes while it is read is read again.
        let modified_at = modification_times(&files);
        let value = Arc::new(load()?);
        let current =
            LoadedValue { value, modified_at, checked_at: Instant::now(), last_error: String::new() };
        Ok(Reloadable { listener: listener.to_owned(), files, current: Mutex::new(current) })
    }

    /// What is in the files, or was when they could last be used.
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
                    // They may be half written, or not readable yet; what was there before is still good.
                    Err(error) if error != current.last_error => {
                        tracing::warn!(mistake = %error, "cannot reload changed files; continuing with the previous contents");
                        current.last_error = error;
                    }
                    Err(_) => {}
                }
            }
        }
        Arc::clone(&current.value)
    }

    /// The current value, without checking the files.
    pub(super) fn cached(&self) -> Arc<T> {
        Arc::clone(&self.current.lock().value)
    }

    /// Uses something else from now on.
    pub(crate) fn set(&self, value: T) {
        self.current.lock().value = Arc::new(value);
    }
}

/// When each file has changed last.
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
        // As after a change of its owner, which leaves the time as it was.
        let unchanged = std::fs::metadata(&path).unwrap().modified().unwrap();
        std::fs::write(&path, "newest").unwrap();
        std::fs::File::options().write(true).open(&path).unwrap().set_modified(unchanged).unwrap();
        assert_eq!(get_after_interval(), "newest");
    }
}
