//! Parses the request line, headers and query parameters of an HTTP request. The API is read-only, so request
//! bodies are ignored.

use percent_encoding::percent_decode_str;

use crate::limits;
use crate::response::{HttpError, Status};

pub(crate) struct Request {
    pub(crate) method: String,
    pub(crate) path: String,
    query: String,
    headers: Vec<(String, String)>,
}

impl Request {
    /// Parses the request at the beginning of `bytes`. Returns `None` if its headers are not complete yet.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Option<Request>, HttpError> {
        let mut headers = [httparse::EMPTY_HEADER; limits::HEADERS_MAX];
        let mut parsed = httparse::Request::new(&mut headers);
        let not_http = |error| {
            Status::BAD_REQUEST.with_message(format!(
                "invalid HTTP request ({error}); Kafka clients must use the Kafka port"
            ))
        };
        if parsed.parse(bytes).map_err(not_http)?.is_partial() {
            if bytes.len() < limits::HEAD_BYTES_MAX {
                return Ok(None);
            }
            let text =
                format!("request headers exceed {} bytes; send smaller headers", limits::HEAD_BYTES_MAX);
            return Err(Status::HEADERS_TOO_LARGE.with_message(text));
        }
        let target = parsed.path.unwrap_or_default();
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let header = |header: &httparse::Header<'_>| {
            (header.name.to_ascii_lowercase(), String::from_utf8_lossy(header.value).into_owned())
        };
        Ok(Some(Request {
            method: parsed.method.unwrap_or_default().to_owned(),
            path: path.to_owned(),
            query: query.to_owned(),
            headers: parsed.headers.iter().map(header).collect(),
        }))
    }

    /// Returns the value of a header. `name` must be in lower case.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Returns the percent-decoded value of a query parameter.
    pub(crate) fn query_param(&self, name: &str) -> Option<String> {
        let mut pairs = self.query.split('&').filter_map(|pair| pair.split_once('='));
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
        let search = self.query_param("search").unwrap_or_default().to_lowercase();
        move |name| search.is_empty() || name.to_lowercase().contains(&search)
    }
}
