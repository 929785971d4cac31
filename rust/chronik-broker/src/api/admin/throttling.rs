//! Charges requests to their client's quota, and throttles the connection if the quota is exceeded.

use chronik_metadata::ItemError;
use chronik_wire::error_code::ErrorCode;

use crate::api::request::Context;
use crate::state::quotas::{Quota, QuotaType};

/// Returns the quota that applies to a request, if any. Forwarded requests were already charged on the node
/// that received them, and requests from this process have no quota.
pub(crate) fn find_quota(context: &Context, quota_type: QuotaType) -> Option<Quota> {
    if !context.connection.is_client() {
        return None;
    }
    let client_id = context.client_id.as_deref().unwrap_or_default();
    let principal = context.connection.auth.principal();
    let user = principal.split_once(':').map_or(principal, |(_, user)| user);
    Quota::find(&context.broker.node.image(), &context.broker.node.config, quota_type, user, client_id)
}

/// Charges bytes or partitions to a quota. Returns the throttle time in milliseconds for the response, and
/// mutes the connection for that long.
pub(crate) fn charge_and_throttle(context: &Context, quota: &Quota, count: usize) -> i32 {
    let runtime = &*context.broker.runtime;
    let wait_ms =
        context.broker.node.quotas.charge(quota, count, runtime, &context.broker.node.config.reached_limits);
    if wait_ms > 0 {
        context.connection.mute_until(runtime.now_ms() + wait_ms);
    }
    i32::try_from(wait_ms).unwrap_or(i32::MAX)
}

/// Charges the partitions that one request creates or deletes to the client's `controller_mutation_rate`
/// quota (KIP-599).
pub(crate) struct MutationQuota<'a> {
    context: &'a Context,
    quota: Option<Quota>,
    /// Whether topics are rejected while the quota is exceeded. Older request versions are only throttled.
    is_strict: bool,
    throttle_time_ms: i32,
}

impl<'a> MutationQuota<'a> {
    /// Looks up the quota for a request whose API supports THROTTLING_QUOTA_EXCEEDED from version
    /// `strict_from_version` on.
    pub(crate) fn for_request(context: &'a Context, strict_from_version: i16) -> MutationQuota<'a> {
        let quota = find_quota(context, QuotaType::ControllerMutation);
        MutationQuota {
            context,
            quota,
            is_strict: context.version >= strict_from_version,
            throttle_time_ms: 0,
        }
    }

    /// Charges the partitions of one topic to the quota.
    ///
    /// # Errors
    /// THROTTLING_QUOTA_EXCEEDED if earlier mutations have already exceeded the quota and the request version
    /// supports that error.
    pub(crate) fn try_charge(&mut self, partitions: usize) -> Result<(), ItemError> {
        let Some(quota) = &self.quota else { return Ok(()) };
        if self.is_strict {
            let throttle_ms = charge_and_throttle(self.context, quota, 0);
            if throttle_ms > 0 {
                self.throttle_time_ms = throttle_ms;
                let message = format!(
                    "The throttling quota has been exceeded. Retry in {throttle_ms} ms, or raise \
                     controller_mutation_rate."
                );
                return Err(ItemError { code: ErrorCode::THROTTLING_QUOTA_EXCEEDED, message });
            }
            let broker = &self.context.broker;
            broker.node.quotas.charge(
                quota,
                partitions,
                &*broker.runtime,
                &broker.node.config.reached_limits,
            );
        } else {
            self.throttle_time_ms = charge_and_throttle(self.context, quota, partitions);
        }
        Ok(())
    }

    /// Returns the throttle time for the response.
    pub(crate) fn throttle_time_ms(&self) -> i32 {
        self.throttle_time_ms
    }
}
