//! From a client certificate to a principal, as in Kafka: the subject is formatted as Java does (`name`), and then mapped
//! by `ssl.principal.mapping.rules` (`rules`, `pattern`). `legacy` keeps the names of release 0.1 working.

mod legacy;
mod name;
mod pattern;
mod rules;

pub use self::legacy::LegacyPrincipal;
pub use self::name::DistinguishedName;
pub use self::rules::{MappingError, PrincipalRules};
