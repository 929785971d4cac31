//! The conventions of environment variables: quotes, Kubernetes' service links, and the variables of the client.

/// Variables of the `chronik` command-line client. They may be set in the same shell, so the server does not
/// warn about them.
pub(crate) const CLIENT_VARIABLES: &[&str] =
    &["CHRONIK_BOOTSTRAP_SERVER", "CHRONIK_COMMAND_CONFIG", "CHRONIK_CONTROL_URL"];

/// Strips surrounding quotes from a value. A shell removes them, but `docker run --env-file` passes them
/// through.
pub(crate) fn unquote(value: &str) -> &str {
    let value = value.trim();
    let strip_quotes = |quote: char| value.strip_circumfix(quote, quote);
    strip_quotes('"').or_else(|| strip_quotes('\'')).unwrap_or(value).trim()
}

/// Whether the value is a Kubernetes service link. For example, a Service named `chronik-kafka` sets
/// `CHRONIK_KAFKA_PORT` to `tcp://10.0.0.1:9092` in every pod.
pub(crate) fn is_kubernetes_service_link(value: &str) -> bool {
    value.starts_with("tcp://") || value.starts_with("udp://")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_matching_quotes_are_stripped() {
        for (value, text) in [("\"a b\"", "a b"), (" 'a' ", "a"), ("\"a", "\"a"), ("\"", "\""), ("''", "")] {
            assert_eq!(unquote(value), text);
        }
    }
}
