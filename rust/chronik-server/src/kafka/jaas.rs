//! Finds the PLAIN users in the JAAS file that a JVM option names.

const FILE_OPTION: &str = "-Djava.security.auth.login.config=";
const BROKER_SECTION: &str = "KafkaServer";

/// Returns the path of the JAAS file that one of the JVM `options` names.
pub(crate) fn find_file_option(options: &str) -> Option<&str> {
    options.split_whitespace().find_map(|option| {
        // A second `=` tells the JVM to use only this file.
        let path = option.strip_prefix(FILE_OPTION)?.trim_start_matches('=');
        (!path.is_empty()).then_some(path)
    })
}

/// Returns the setting that holds the PLAIN users of a listener.
pub(crate) fn plain_setting(listener: &str) -> String {
    format!("listener.name.{}.plain.sasl.jaas.config", listener.to_lowercase())
}

/// Returns the entry with the PLAIN users of a listener, given the text of a JAAS file. As in Kafka, a section for
/// that listener replaces the general one.
pub(crate) fn plain_entry(file: &str, listener: &str) -> Option<String> {
    let entries = entries_by_section(file);
    let own = format!("{}.{BROKER_SECTION}", listener.to_lowercase());
    let section = if entries.iter().any(|(section, _)| *section == own) { &own } else { BROKER_SECTION };
    let is_plain = |entry: &str| {
        let module = entry.split_whitespace().next().unwrap_or_default();
        module.starts_with("org.apache.kafka.") && module.ends_with(".PlainLoginModule")
    };
    entries.into_iter().find(|(name, entry)| name == section && is_plain(entry)).map(|(_, entry)| entry)
}

/// Returns an entry that defines these users and passwords.
pub(crate) fn entry_for_users<'a>(users: impl Iterator<Item = (&'a str, &'a str)>) -> String {
    let escape = |text: &str| text.replace('\\', r"\\").replace('"', "\\\"");
    let options: String =
        users.map(|(user, password)| format!(" user_{user}=\"{}\"", escape(password))).collect();
    format!("org.apache.kafka.common.security.plain.PlainLoginModule required{options};")
}

/// Returns each entry, without comments, together with the name of its section.
fn entries_by_section(file: &str) -> Vec<(String, String)> {
    let (mut entries, mut section, mut text) = (Vec::new(), None, String::new());
    let (mut rest, mut is_quoted, mut is_escaped) = (file, false, false);
    while let Some(character) = rest.chars().next() {
        let comment =
            [("//", "\n"), ("/*", "*/")].into_iter().find(|(start, _)| !is_quoted && rest.starts_with(start));
        if let Some((start, end)) = comment {
            rest = rest[start.len()..].split_once(end).map_or("", |(_, after)| after);
            text.push(' ');
            continue;
        }
        rest = &rest[character.len_utf8()..];
        match character {
            '{' if !is_quoted => section = Some(std::mem::take(&mut text).trim().to_owned()),
            '}' if !is_quoted => section = None,
            ';' if !is_quoted => {
                let entry = format!("{};", std::mem::take(&mut text).trim());
                entries.extend(section.clone().map(|section| (section, entry)));
            }
            _ => text.push(character),
        }
        is_quoted ^= character == '"' && !is_escaped;
        is_escaped = is_quoted && !is_escaped && character == '\\';
    }
    entries
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_gets_the_plain_entry_of_its_own_section_or_of_the_general_one() {
        let module = "org.apache.kafka.common.security.plain.PlainLoginModule required";
        let file = format!(
            "KafkaClient {{ {module} username=\"x\"; }};\n// KafkaServer {{\n\
             KafkaServer {{ other.Module required; {module} /* \" */ user_a=\"//;}}\\\"\"; }};\n\
             inside.KafkaServer {{ {module} user_b=\"2\"; }}; scram.KafkaServer {{ other.Module required; }};"
        );
        assert_eq!(plain_entry(&file, "OUTSIDE"), Some(format!("{module}   user_a=\"//;}}\\\"\";")));
        assert_eq!(plain_entry(&file, "INSIDE"), Some(format!("{module} user_b=\"2\";")));
        assert_eq!(plain_entry(&file, "SCRAM"), None);
    }
}
