//! Derives a principal from a client certificate, as Kafka does: the subject is formatted as in Java
//! (`name`), and then mapped by `ssl.principal.mapping.rules` (`rules`, `pattern`). `outdated` detects the
//! names of release 0.1.

mod name;
mod outdated;
mod pattern;
mod rules;

pub use self::name::DistinguishedName;
pub use self::outdated::is_outdated_principal;
pub(crate) use self::outdated::{may_have_changed, spelling_independent_key};
pub use self::rules::{MappingError, PrincipalRules};
