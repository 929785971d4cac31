//! Reads the environment and the files from which `settings` resolves the configuration.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::Path;

use chronik_node::DirectoryContents;

use crate::findings::Findings;
use crate::settings::{self, ConfigInputs, Settings};
use crate::values::check_kafka_key;
use crate::{encoding, output, platform};

/// The size limit of the configuration file, and of a file that a setting refers to.
const FILE_BYTES_MAX: u64 = 4 << 20;

type Flags = BTreeMap<&'static str, String>;
/// [`Settings::resolve`] or one of its variants.
type Resolve = fn(&ConfigInputs<'_>) -> (Option<Settings>, Findings);

/// Resolves the settings. If that fails, prints the errors and returns `None`.
pub(crate) fn load_or_print_errors(flags: &Flags, resolve: Resolve) -> Option<(Settings, Findings)> {
    match load(flags, resolve) {
        Ok((Some(settings), findings)) => return Some((settings, findings)),
        Ok((None, findings)) => output::write_stderr_line(settings::format_errors(&findings).trim_end()),
        Err(line) => output::write_stderr_line(format_args!("chronik-server: {line}")),
    }
    None
}

/// Returns `Err` if the configuration file cannot be read.
fn load(flags: &Flags, resolve: Resolve) -> Result<(Option<Settings>, Findings), String> {
    let environment = environment();
    let file = settings::config_path(flags, &environment).map(|path| {
        let name = path.value.display().to_string();
        match read_text(&path.value) {
            Ok(text) => Ok((name, text)),
            Err(error) => Err(format!("cannot read {name} (from {}): {error}", path.source)),
        }
    });
    let file = file.transpose()?;
    Ok(resolve(&ConfigInputs {
        flags,
        environment: &environment,
        file: file.as_ref().map(|(name, text)| (name.as_str(), text.as_str())),
        cores: std::thread::available_parallelism().map_or(1, usize::from),
        check_kafka_key: &check_kafka_key,
        host_name: &platform::host_name(),
        inspect: &DirectoryContents::of,
        read_file: &read_text,
    }))
}

/// Returns the variables of this process.
pub(crate) fn environment() -> BTreeMap<String, String> {
    // Skip variables that are not valid Unicode. No supported variable has such a name or needs such a value.
    std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)))
        .collect()
}

pub(crate) fn read_text(path: &Path) -> Result<String, String> {
    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .map_err(|error| error.to_string())?;
    if bytes.len() as u64 > FILE_BYTES_MAX {
        Err(format!("the file is larger than {} MiB; check the path", FILE_BYTES_MAX >> 20))
    } else {
        encoding::decode(&bytes)
    }
}
