//! Security settings and secrets in places where the server does not read them.

use chronik_node::config_catalogue::{SettingName, broker_key, displayable_name, is_security_critical};

/// Returns the security setting that a key outside `[config]` or a variable spells: `raft_secret`, `SSL_CLIENT_AUTH`,
/// or `security.ssl.client.auth` in a table of the user's invention.
pub(crate) fn find_security_setting(path: &str, value: &str) -> Option<String> {
    let dotted = path.to_lowercase().replace('_', ".");
    [path, &dotted].into_iter().find_map(|path| {
        let starts = std::iter::once(0).chain(path.match_indices('.').map(|(start, _)| start + 1));
        let mut names =
            starts.flat_map(|start| [path[start..].to_owned(), format!("chronik.{}", &path[start..])]);
        names.find(|name| is_security_critical(name, value))
    })
}

/// Describes a `--set` argument without `=`. Only a known name is repeated, because anything else may be a secret.
pub(crate) fn missing_value_message(argument: &str) -> String {
    let name = displayable_name(argument);
    if broker_key(SettingName::parse(name).key).is_some() {
        format!("{name:?} has no value; expected name=value")
    } else {
        "an argument has no value; expected name=value".to_owned()
    }
}
