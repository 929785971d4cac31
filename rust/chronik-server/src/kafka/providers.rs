//! Expands references to Kafka's config providers (KIP-297, KIP-421), with which a value comes from a file or a
//! variable: `${directory:DIRECTORY:FILE}`, `${file:PATH:KEY}` and `${env:NAME}`.
//!
//! Unlike in Kafka, the three providers need no declaration under these names.

use std::collections::BTreeMap;
use std::path::Path;

use chronik_node::config_catalogue::server_keys::CONFIG_PROVIDERS;

use crate::properties::{self, MalformedEscape};

/// The most text that the references in one value may expand to.
const EXPANDED_BYTES_MAX: usize = 1 << 20;

#[derive(Debug, Clone, Copy)]
enum Provider {
    Directory,
    File,
    Environment,
}

/// Each provider with its customary name and the name of its Java class.
const PROVIDERS: [(Provider, &str, &str); 3] = [
    (Provider::Directory, "directory", "DirectoryConfigProvider"),
    (Provider::File, "file", "FileConfigProvider"),
    (Provider::Environment, "env", "EnvVarConfigProvider"),
];

/// Whether a setting declares or configures one provider, as `config.providers.NAME.class` does.
pub(crate) fn is_declaration(name: &str) -> bool {
    name.strip_prefix(CONFIG_PROVIDERS).is_some_and(|rest| rest.starts_with('.'))
}

/// The providers of a configuration, and what they read.
pub(crate) struct Providers<'a> {
    /// The settings for which [`is_declaration`] is true.
    pub(crate) declarations: BTreeMap<String, String>,
    pub(crate) environment: &'a BTreeMap<String, String>,
    pub(crate) read_file: &'a dyn Fn(&Path) -> Result<String, String>,
}

impl Providers<'_> {
    /// Replaces the references in `value`. Other text in `${...}` is kept, and the result is not expanded again.
    pub(crate) fn expand(&self, value: &str) -> Result<String, String> {
        let (mut expanded, mut rest) = (String::new(), value);
        while let Some((before, after)) = rest.split_once("${")
            && let Some((reference, after)) = after.split_once('}')
        {
            expanded.push_str(before);
            expanded.push_str(&self.look_up(reference)?.unwrap_or_else(|| format!("${{{reference}}}")));
            if expanded.len() > EXPANDED_BYTES_MAX {
                return Err(format!(
                    "the value is longer than {EXPANDED_BYTES_MAX} bytes; check its references"
                ));
            }
            rest = after;
        }
        Ok(expanded + rest)
    }

    /// Returns the value of the text between `${` and `}`, or `None` if that text names no provider. An error omits the
    /// key, because the text may be a password that only looks like a reference.
    fn look_up(&self, reference: &str) -> Result<Option<String>, String> {
        let Some((name, argument)) = reference.split_once(':') else { return Ok(None) };
        let Some(provider) = self.find(name)? else { return Ok(None) };
        let read = |path: &Path| {
            (self.read_file)(path).map_err(|error| format!("cannot read {}: {error}", path.display()))
        };
        // A path may contain a colon, as on Windows.
        let value = match (provider, argument.rsplit_once(':')) {
            (Provider::Environment, _) => self.environment.get(argument).cloned(),
            (Provider::Directory, Some((directory, file))) => {
                Some(read(&Path::new(directory).join(file))?.trim_end_matches(['\r', '\n']).to_owned())
            }
            (Provider::File, Some((path, key))) => properties::parse(&read(Path::new(path))?)
                .map_err(|MalformedEscape { line }| format!("{path}:{line}: {}", MalformedEscape::MESSAGE))?
                .into_iter()
                .rfind(|property| property.name == key)
                .map(|property| property.value),
            (_, None) => {
                return Err(format!("a placeholder is incomplete; expected ${{{name}:PATH:KEY}}"));
            }
        };
        value.map(Some).ok_or_else(|| {
            format!(
                "the placeholder ${{{name}:...}} has no value; define the variable or entry that it names"
            )
        })
    }

    fn find(&self, name: &str) -> Result<Option<Provider>, String> {
        let Some(class) = self.declarations.get(&format!("{CONFIG_PROVIDERS}.{name}.class")) else {
            return Ok(PROVIDERS
                .iter()
                .find(|(_, customary, _)| *customary == name)
                .map(|(provider, ..)| *provider));
        };
        match PROVIDERS.iter().find(|(.., known)| class.rsplit('.').next() == Some(known)) {
            Some((provider, ..)) => Ok(Some(*provider)),
            None => Err(format!(
                "chronik cannot load the config provider {class}; put the value into a file, and write \
                 ${{directory:DIRECTORY:FILE}}"
            )),
        }
    }
}
