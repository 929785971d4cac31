//! The files of the web UI, embedded in the binary.

use crate::response::Response;

macro_rules! files {
    ($($name:literal),* $(,)?) => {
        &[$(($name, include_str!(concat!("../page/", $name)))),*]
    };
}

static FILES: &[(&str, &str)] = files![
    "api.js",
    "app.js",
    "configs.js",
    "decode.js",
    "dom.js",
    "export.js",
    "groups.js",
    "icon.svg",
    "index.html",
    "layout.css",
    "overview.js",
    "pretty.js",
    "record-row.js",
    "records.js",
    "scan.js",
    "schemas.js",
    "session.js",
    "subjects.js",
    "topics.js",
    "widgets.css",
    "widgets.js"
];

/// Returns a response with the embedded file for a URL path, or `None` if there is no such file.
pub(crate) fn response_for_path(path: &str) -> Option<Response> {
    let file_name = if path == "/" { "index.html" } else { path.strip_prefix('/')? };
    let (name, content) = FILES.iter().find(|(name, _)| *name == file_name)?;
    let content_type = match name.rsplit_once('.')?.1 {
        "html" => "text/html",
        "css" => "text/css",
        "js" => "text/javascript",
        "svg" => "image/svg+xml",
        _ => return None,
    };
    Some(Response::ok(content_type, (*content).to_owned()))
}
