//! Recognizes security settings and secrets that were put where the server does not read them.

use chronik_node::config_catalogue::{SettingName, broker_key, displayable_name, is_security_critical};

/// Returns the name of the security setting that an environment variable, or a key outside `[config]`,
/// appears to refer to.
///
/// Examples are `raft_secret`, `SSL_CLIENT_AUTH`, and `security.ssl.client.auth`, where `security` is a table
/// that the user made up.
pub(crate) fn find_security_setting(path: &str, value: &str) -> Option<String> {
    let dotted = path.to_lowercase().replace('_', ".");
    [path, &dotted].into_iter().find_map(|path| {
        let starts = std::iter::once(0).chain(path.match_indices('.').map(|(start, _)| start + 1));
        let mut names =
            starts.flat_map(|start| [path[start..].to_owned(), format!("chronik.{}", &path[start..])]);
        names.find(|name| is_security_critical(name, value))
    })
}

/// Returns the error message for a `--set` argument without `=`. The message includes the argument only if it
/// is a known setting name, because anything else may be a secret.
pub(crate) fn missing_value_message(argument: &str) -> String {
    let name = displayable_name(argument);
    if broker_key(SettingName::parse(name).key).is_some() {
        format!("{name:?} has no value; expected name=value")
    } else {
        "an argument has no value; expected name=value".to_owned()
    }
}
