//! Derives a principal from a client certificate, as Kafka does: the subject is formatted as in Java
//! (`name`), and then mapped by `ssl.principal.mapping.rules` (`rules`, `pattern`). `legacy` keeps the names
//! of release 0.1 working.

mod legacy;
mod name;
mod pattern;
mod rules;

pub use self::legacy::LegacyPrincipal;
pub use self::name::DistinguishedName;
pub use self::rules::{MappingError, PrincipalRules};
