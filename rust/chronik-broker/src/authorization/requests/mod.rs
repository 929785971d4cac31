//! Where the resources stand in each request, and what a client is answered that lacks a right to one.
//!
//! Where an API is about one thing, a refusal is its answer. Where it is about a list, those that are refused say so
//! and the others are served. Listings leave out what the client may not see.

/// Asks about a list, one by one: `items => answers, |version, rights, item| what it needs`.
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
