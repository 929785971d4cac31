//! Supports clients whose principal had another form in release 0.1 (see
//! `chronik_security::LegacyPrincipal`).

use chronik_metadata::QuotaEntityKind;
use chronik_security::USER;

use super::access_control::AccessControl;
use crate::state::authentication::state::AuthenticationState;

impl AccessControl {
    /// Returns the principal to send with a request that is forwarded to another node.
    ///
    /// The message holds one name, and the receiver may run release 0.1, which matches only that name. If the
    /// client gets the permissions of its legacy name and is not a super user under its current name, the
    /// legacy name is therefore sent when it is a super user, or when only it appears in ACLs.
    pub(crate) fn forwarded_principal<'a>(&self, auth: &'a AuthenticationState) -> &'a str {
        let principal = auth.principal();
        let Some(legacy) = auth.granted_legacy_name().filter(|_| !self.authorizer.is_unrestricted(principal))
        else {
            return principal;
        };
        let acls = self.authorizer.acl_index(&self.metadata.image().acls);
        let is_legacy_decisive = self.authorizer.is_unrestricted(legacy)
            || (acls.has_principal(legacy) && !acls.has_principal(principal));
        if is_legacy_decisive { legacy } else { principal }
    }

    /// Warns if super users, ACLs or quotas use the principal name that release 0.1 gave this client. Checks
    /// once per connection.
    pub(crate) fn warn_if_legacy_name_is_configured(&self, auth: &AuthenticationState) {
        // Do not warn about a legacy name whose permissions this client does not get. It may be another
        // user's name, whose ACLs must not be renamed.
        let Some(legacy) = auth.granted_legacy_name() else { return };
        if !self.membership.has_caught_up() || !auth.try_claim_legacy_check() {
            return;
        }
        let image = self.metadata.image();
        let mut quota_entities = image.quotas.keys().flatten();
        if (self.authorizer.is_unrestricted(legacy) && !self.authorizer.is_unrestricted(auth.principal()))
            || self.authorizer.acl_index(&image.acls).has_principal(legacy)
            || quota_entities.any(|(kind, name)| {
                *kind == QuotaEntityKind::User && name.as_deref() == legacy.strip_prefix(USER)
            })
        {
            self.audit.warn_of_legacy_name_once(auth.principal(), legacy);
        }
    }
}
