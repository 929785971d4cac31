//! The request line, headers and query parameters of an HTTP request.

use hyper::http::request::Parts;
use percent_encoding::percent_decode_str;

use crate::limits;
use crate::response::{HttpError, Status};

#[derive(Clone)]
pub(crate) struct Request(Parts);

impl From<Parts> for Request {
    fn from(head: Parts) -> Request {
        Request(head)
    }
}

impl Request {
    pub(crate) fn method(&self) -> &str {
        self.0.method.as_str()
    }

    /// Returns the path, which is still percent-encoded.
    pub(crate) fn path(&self) -> &str {
        self.0.uri.path()
    }

    /// Returns the query without its question mark.
    pub(crate) fn query(&self) -> &str {
        self.0.uri.query().unwrap_or_default()
    }

    /// Returns the value of a header, or a replacement character if the value is not UTF-8.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        Some(str::from_utf8(self.0.headers.get(name)?.as_bytes()).unwrap_or("\u{fffd}"))
    }

    /// Returns the percent-decoded value of a query parameter.
    pub(crate) fn query_param(&self, name: &str) -> Option<String> {
        let mut pairs = self.query().split('&').filter_map(|pair| pair.split_once('='));
        let (_, value) = pairs.find(|(known, _)| *known == name)?;
        Some(percent_decode_str(&value.replace('+', " ")).decode_utf8_lossy().into_owned())
    }

    /// Returns the value of a query parameter, or a 400 error if it is missing.
    pub(crate) fn required_param(&self, name: &str) -> Result<String, HttpError> {
        self.query_param(name).ok_or_else(|| {
            Status::BAD_REQUEST
                .with_message(format!("missing query parameter {name}; add {name}=... to the URL"))
        })
    }

    /// Parses a query parameter as a non-negative integer. Returns `None` if it is missing or empty.
    pub(crate) fn number_param(&self, name: &str) -> Result<Option<i64>, HttpError> {
        let Some(text) = self.query_param(name).filter(|text| !text.is_empty()) else { return Ok(None) };
        match text.parse() {
            Ok(number @ 0..) => Ok(Some(number)),
            _ => Err(Status::BAD_REQUEST
                .with_message(format!("invalid {name} {text:?}; expected a non-negative integer"))),
        }
    }

    /// Returns up to [`limits::LIST_MAX`] entries of a list, beginning at the index in the query parameter
    /// `start`.
    pub(crate) fn paginate<'a, T>(&self, all: &'a [T]) -> Result<&'a [T], HttpError> {
        let start = usize::try_from(self.number_param("start")?.unwrap_or(0)).unwrap_or(usize::MAX);
        let rest = all.get(start..).unwrap_or_default();
        Ok(rest.get(..limits::LIST_MAX).unwrap_or(rest))
    }

    /// Returns a predicate that tests whether a name contains the query parameter `search`, ignoring case.
    pub(crate) fn name_filter(&self) -> impl Fn(&str) -> bool + use<> {
        let search = self.query_param("search").unwrap_or_default().trim().to_lowercase();
        move |name| search.is_empty() || name.to_lowercase().contains(&search)
    }
}
