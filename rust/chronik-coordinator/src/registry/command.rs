//! The commands that change the registry, and their results. Nodes exchange both as JSON.

use serde::{Deserialize, Serialize};

use super::association::{Association, AssociationKey};
use super::schema::{Definition, Guid};
use super::settings::{Config, Mode};

/// A change to the registry. Subjects and scopes are qualified, and aliases are already resolved.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    Register(Box<Registration>),
    DeleteSubject {
        subject: String,
        permanent: bool,
    },
    /// Deletes one version, or the newest one if `version` is `None`.
    DeleteVersion {
        subject: String,
        version: Option<i32>,
        permanent: bool,
    },
    /// Sets the fields that `config` has, and keeps the others. An empty alias or group removes that field.
    UpdateConfig {
        scope: String,
        config: Box<Config>,
    },
    DeleteConfig {
        scope: String,
    },
    /// With `force`, a scope may enter `IMPORT` although it has live versions.
    SetMode {
        scope: String,
        mode: Mode,
        force: bool,
    },
    DeleteMode {
        scope: String,
    },
    DeleteContext {
        context: String,
    },
    /// With `replace`, an association may move to another subject.
    Associate {
        associations: Vec<(AssociationKey, Association)>,
        replace: bool,
    },
    /// Deletes those of `keys` that belong to the resource.
    Dissociate {
        resource_id: String,
        keys: Vec<AssociationKey>,
    },
}

/// A schema that has been parsed and checked for compatibility.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Registration {
    pub subject: String,
    pub definition: Definition,
    /// The digest of the definition, which becomes its guid unless another definition has that guid.
    pub digest: Guid,
    /// The digest of the normalized text.
    pub fingerprint: Guid,
    /// The id that the client requests, in mode `IMPORT`.
    pub id: Option<i32>,
    /// The version that the client requests.
    pub version: Option<i32>,
    pub basis: Basis,
}

/// Everything in the registry that the validation of a new version depends on.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Basis {
    /// The checksum of the subject's live versions.
    pub(super) versions: Guid,
    /// The guids of the new version's dependencies.
    pub(super) dependencies: Vec<Guid>,
    pub config: Config,
    pub mode: Mode,
}

/// The result of a command that was not rejected.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    Registered {
        id: i32,
        version: i32,
        guid: Guid,
    },
    /// The basis of a registration has changed, and nothing was written.
    Stale,
    /// The numbers of the deleted versions.
    Deleted(Vec<i32>),
    /// The configuration before its deletion.
    ConfigDeleted(Box<Config>),
    /// The mode before its deletion.
    ModeDeleted(Mode),
    Done,
}
