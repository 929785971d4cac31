//! Implements authorization for each request type: which fields name resources, and how a denial is reported.
//!
//! A request for a single resource fails as a whole. In a request for a list of resources, each denied item
//! gets an error and the others are served. Listings omit the resources that the client may not see.

/// Implements `take_denied` and `merge_denied` for a request whose list items are authorized independently.
/// The syntax is `request_field => response_field, |version, permissions, item| authorization_result`.
macro_rules! authorize_each {
    ($items:ident => $results:ident, |$version:ident, $permissions:ident, $item:ident| $authorization:expr) => {
        #[allow(clippy::needless_update, reason = "the list is the only field of some requests")]
        fn take_denied(
            &mut self,
            $version: i16,
            $permissions: &Permissions,
        ) -> Option<DeniedItems<Self::Response>> {
            let respond = |denied, code| {
                let request = Self { $items: denied, ..Self::default() };
                request.error_response($version, code)
            };
            take_denied_items(&mut self.$items, |$item| $authorization, respond, Self::merge_denied)
        }

        fn merge_denied(response: &mut Self::Response, denied: Self::Response) {
            response.$results.extend(denied.$results);
        }
    };
}

mod cluster;
mod configs;
mod groups;
mod offsets;
mod records;
mod share_groups;
mod topics;
mod transactions;
