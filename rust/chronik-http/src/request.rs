//! A request's line and headers. No request has a body: nothing can be changed.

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
    /// The request that these bytes begin with; `None` while it is not whole.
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

    /// The header of this name, which is in lower case.
    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// A parameter of the query.
    pub(crate) fn query_param(&self, name: &str) -> Option<String> {
        let mut pairs = self.query.split('&').filter_map(|pair| pair.split_once('='));
        let (_, value) = pairs.find(|(known, _)| *known == name)?;
        Some(percent_decode_str(&value.replace('+', " ")).decode_utf8_lossy().into_owned())
    }

    /// One that must be there.
    pub(crate) fn required_param(&self, name: &str) -> Result<String, HttpError> {
        self.query_param(name).ok_or_else(|| {
            Status::BAD_REQUEST
                .with_message(format!("missing query parameter {name}; add {name}=... to the URL"))
        })
    }

    /// One that is a number from 0 up.
    pub(crate) fn number_param(&self, name: &str) -> Result<Option<i64>, HttpError> {
        let Some(text) = self.query_param(name).filter(|text| !text.is_empty()) else { return Ok(None) };
        match text.parse() {
            Ok(number @ 0..) => Ok(Some(number)),
            _ => Err(Status::BAD_REQUEST
                .with_message(format!("invalid {name} {text:?}; expected a non-negative integer"))),
        }
    }

    /// The part of a list that begins at `start`.
    pub(crate) fn paginate<'a, T>(&self, all: &'a [T]) -> Result<&'a [T], HttpError> {
        let start = usize::try_from(self.number_param("start")?.unwrap_or(0)).unwrap_or(usize::MAX);
        let rest = all.get(start..).unwrap_or_default();
        Ok(rest.get(..limits::LIST_MAX).unwrap_or(rest))
    }

    /// Tells whether a name contains `search`, in whichever case.
    pub(crate) fn name_filter(&self) -> impl Fn(&str) -> bool + use<> {
        let search = self.query_param("search").unwrap_or_default().to_lowercase();
        move |name| search.is_empty() || name.to_lowercase().contains(&search)
    }
}
