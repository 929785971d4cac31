//! Marks metadata that a repair or a restore has recovered. It may lack changes that revoked access, so nodes serve only
//! super users until the operator removes the mark, which is a cluster-wide broker setting.

use crate::command::{
    Action, AlterConfigs, ConfigChange, ConfigOp, ConfigOpKind, ConfigResource, ConfigUpdate,
};
use crate::image::MetaImage;

const KEY: &str = "chronik.acls.unconfirmed";

/// States the effect of the mark and the remedy, for reports and logged denials.
pub const UNCONFIRMED_ACLS: &str = "only super users have access, because the recovered metadata may lack \
    revocations; check the ACLs, users and delegation tokens, then run \
    `chronik-server cluster configs unset chronik.acls.unconfirmed`";

impl Action {
    /// Returns the command that sets the mark in a running cluster.
    pub fn mark_acls_unconfirmed() -> Action {
        let set = ConfigOp { name: KEY.to_owned(), kind: ConfigOpKind::Set, value: Some("true".to_owned()) };
        let (resource, change) = (ConfigResource::Broker(None), ConfigUpdate::Incremental(vec![set]));
        Action::AlterConfigs(AlterConfigs::new(vec![ConfigChange { resource, change }]))
    }
}

impl MetaImage {
    /// Whether the operator has yet to confirm the ACLs, users and delegation tokens.
    pub fn has_unconfirmed_acls(&self) -> bool {
        self.broker_overrides(None).get(KEY).is_some_and(|value| value == "true")
    }

    /// Sets the mark in this copy of the image.
    pub fn mark_acls_unconfirmed(&mut self) {
        let mut overrides = self.broker_overrides(None).clone();
        overrides.insert(KEY.to_owned(), "true".to_owned());
        self.set_broker_overrides(None, overrides);
    }

    /// Whether the image has SCRAM users or delegation tokens, which grant access even without an authorizer.
    pub fn has_credentials(&self) -> bool {
        !self.scram_credentials.is_empty() || !self.delegation_tokens.is_empty()
    }

    /// Whether a later change can have revoked access. That is ruled out only if the image has no credentials, and
    /// records that the cluster has no authorizer.
    pub fn may_control_access(&self) -> bool {
        self.has_credentials() || self.policy.has_authorizer() != Some(false)
    }
}
