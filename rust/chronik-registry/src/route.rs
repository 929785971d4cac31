//! Maps a request to a route, and parses the parts of its path and its body.

use chronik_coordinator::registry::{Config, Guid, Mode, RegistryError, code, names};

use crate::bodies::{AssociationsRequest, SchemaRequest};
use crate::request::{Parameters, Request};

const METHODS: [&str; 4] = ["GET", "POST", "PUT", "DELETE"];

/// A parsed request.
#[derive(Debug)]
pub(crate) struct Call {
    pub(crate) route: Route,
    /// The context that the path begins with, or the default context.
    pub(crate) context: String,
    pub(crate) parameters: Parameters,
}

/// What a request asks for. Subjects and scopes are qualified, and a version of `None` is the newest.
#[derive(Debug)]
pub(crate) enum Route {
    Root,
    SchemaTypes,
    ListSubjects,
    Subject(String, SubjectRoute),
    ListSchemas,
    SchemaById(i32, SchemaPart),
    SchemaByGuid(Guid),
    IdsOfGuid(Guid),
    GetConfig(String),
    PutConfig(String, Box<Config>),
    DeleteConfig(String),
    GetMode(String),
    PutMode(String, Mode),
    DeleteMode(String),
    ListContexts,
    DeleteContext(String),
    AssociationsOfTopic { namespace: String, topic: String },
    AssociationsOfResource(String),
    Associate { request: AssociationsRequest, replace: bool },
    Dissociate(String),
}

/// The routes that name a subject, which may be an alias.
#[derive(Debug)]
pub(crate) enum SubjectRoute {
    Register(SchemaRequest),
    LookUp(SchemaRequest),
    CheckAsRegistration(SchemaRequest),
    CheckAgainst(Option<i32>, SchemaRequest),
    ListVersions,
    Version(Option<i32>),
    VersionText(Option<i32>),
    ReferencedBy(Option<i32>),
    LatestWithMetadata,
    Delete,
    DeleteVersion(Option<i32>),
}

/// What a request wants to know about the schema with an id.
#[derive(Debug, Clone, Copy)]
pub(crate) enum SchemaPart {
    Definition,
    Text,
    Subjects,
    Versions,
}

impl Call {
    pub(crate) fn is_lookup(&self) -> bool {
        let reads_one_item = matches!(
            self.route,
            Route::Root
                | Route::SchemaTypes
                | Route::SchemaById(_, SchemaPart::Definition | SchemaPart::Text)
                | Route::SchemaByGuid(_)
                | Route::Subject(_, SubjectRoute::Version(_) | SubjectRoute::VersionText(_))
                | Route::GetConfig(_)
                | Route::GetMode(_)
        );
        // Another format needs the parsed schema.
        reads_one_item && self.parameters.get("format").is_none_or(str::is_empty)
    }

    pub(crate) fn parse(request: &Request<'_>) -> Result<Call, RegistryError> {
        let segments = request.segments()?;
        let segments: Vec<&str> = segments.iter().map(String::as_str).collect();
        let (context, path) = match segments.as_slice() {
            ["contexts", context, rest @ ..] if !rest.is_empty() => (parse_context(context)?, rest),
            path => (names::DEFAULT_CONTEXT.to_owned(), path),
        };
        let method = if request.method == "HEAD" { "GET" } else { request.method };
        if let Some(route) = find_route(method, path, &context, request)? {
            return Ok(Call { route, context, parameters: request.parameters()? });
        }
        let has_route = |method: &&str| !matches!(find_route(method, path, &context, request), Ok(None));
        let (allowed, path) =
            (METHODS.into_iter().filter(has_route).collect::<Vec<_>>(), names::excerpt(request.path));
        Err(if allowed.is_empty() {
            route_not_found(format!("The Schema Registry has no route {path}. Check the URL."))
        } else {
            RegistryError::new(code::METHOD_NOT_ALLOWED, "HTTP 405 Method Not Allowed")
                .with_advice(format!("{path} accepts {}.", allowed.join(", ")))
        })
    }
}

fn find_route(
    method: &str,
    path: &[&str],
    context: &str,
    request: &Request<'_>,
) -> Result<Option<Route>, RegistryError> {
    let scope = |rest: &[&str]| names::qualify(context, rest.first().copied().unwrap_or_default());
    Ok(Some(match (method, path) {
        ("GET" | "POST", []) => Route::Root,
        ("GET", ["subjects"]) => Route::ListSubjects,
        (_, ["subjects", subject, rest @ ..]) => {
            let route = find_subject_route(method, rest, request)?;
            return Ok(route.map(|route| Route::Subject(names::qualify(context, subject), route)));
        }
        ("POST", ["compatibility", "subjects", subject, "versions"]) => Route::Subject(
            names::qualify(context, subject),
            SubjectRoute::CheckAsRegistration(request.schema_body()?),
        ),
        ("POST", ["compatibility", "subjects", subject, "versions", version]) => {
            let route = SubjectRoute::CheckAgainst(parse_version(version)?, request.schema_body()?);
            Route::Subject(names::qualify(context, subject), route)
        }
        ("GET", ["schemas"]) => Route::ListSchemas,
        ("GET", ["schemas", "types"]) => Route::SchemaTypes,
        ("GET", ["schemas", "ids", id]) => Route::SchemaById(parse_id(id)?, SchemaPart::Definition),
        ("GET", ["schemas", "ids", id, "schema"]) => Route::SchemaById(parse_id(id)?, SchemaPart::Text),
        ("GET", ["schemas", "ids", id, "subjects"]) => Route::SchemaById(parse_id(id)?, SchemaPart::Subjects),
        ("GET", ["schemas", "ids", id, "versions"]) => Route::SchemaById(parse_id(id)?, SchemaPart::Versions),
        ("GET", ["schemas", "guids", guid]) => Route::SchemaByGuid(parse_guid(guid)?),
        ("GET", ["schemas", "guids", guid, "ids"]) => Route::IdsOfGuid(parse_guid(guid)?),
        ("GET", ["config"] | ["config", _]) => Route::GetConfig(scope(&path[1..])),
        ("PUT", ["config"] | ["config", _]) => {
            Route::PutConfig(scope(&path[1..]), Box::new(request.config_body()?))
        }
        ("DELETE", ["config"] | ["config", _]) => Route::DeleteConfig(scope(&path[1..])),
        ("GET", ["mode"] | ["mode", _]) => Route::GetMode(scope(&path[1..])),
        ("PUT", ["mode"] | ["mode", _]) => Route::PutMode(scope(&path[1..]), request.mode_body()?),
        ("DELETE", ["mode"] | ["mode", _]) => Route::DeleteMode(scope(&path[1..])),
        ("GET", ["contexts"]) => Route::ListContexts,
        ("DELETE", ["contexts", name]) => Route::DeleteContext(parse_context(name)?),
        ("POST" | "PUT", ["associations"]) => {
            Route::Associate { request: request.associations_body()?, replace: method == "PUT" }
        }
        ("GET", ["associations", "resources", namespace, topic]) => {
            Route::AssociationsOfTopic { namespace: (*namespace).to_owned(), topic: (*topic).to_owned() }
        }
        ("GET", ["associations", "resources", id]) => Route::AssociationsOfResource((*id).to_owned()),
        ("DELETE", ["associations", "resources", id]) => Route::Dissociate((*id).to_owned()),
        _ => return Ok(None),
    }))
}

fn find_subject_route(
    method: &str,
    path: &[&str],
    request: &Request<'_>,
) -> Result<Option<SubjectRoute>, RegistryError> {
    Ok(Some(match (method, path) {
        ("POST", []) => SubjectRoute::LookUp(request.schema_body()?),
        ("DELETE", []) => SubjectRoute::Delete,
        ("GET", ["metadata"]) => SubjectRoute::LatestWithMetadata,
        ("GET", ["versions"]) => SubjectRoute::ListVersions,
        ("POST", ["versions"]) => SubjectRoute::Register(request.schema_body()?),
        ("GET", ["versions", version]) => SubjectRoute::Version(parse_version(version)?),
        ("DELETE", ["versions", version]) => SubjectRoute::DeleteVersion(parse_version(version)?),
        ("GET", ["versions", version, "schema"]) => SubjectRoute::VersionText(parse_version(version)?),
        ("GET", ["versions", version, "referencedby"]) => SubjectRoute::ReferencedBy(parse_version(version)?),
        _ => return Ok(None),
    }))
}

/// Accepts `team`, `.team` and `:.team:`.
fn parse_context(text: &str) -> Result<String, RegistryError> {
    let name = text.trim_matches(':');
    if name.contains(':') {
        let message = format!("The specified context '{}' is not valid.", names::excerpt(text));
        return Err(RegistryError::new(code::INVALID_SUBJECT, message).with_advice("Remove the ':'."));
    }
    Ok(format!(".{}", name.trim_prefix('.')))
}

fn parse_version(text: &str) -> Result<Option<i32>, RegistryError> {
    match text.parse() {
        Ok(number @ 1..) => Ok(Some(number)),
        Ok(-1) => Ok(None),
        _ if text.eq_ignore_ascii_case("latest") => Ok(None),
        _ => Err(RegistryError::new(
            code::INVALID_VERSION,
            format!(
                "The specified version '{}' is not a valid version id. Allowed values are between [1, 2^31-1] and the \
                 string \"latest\"",
                names::excerpt(text)
            ),
        )),
    }
}

fn parse_id(text: &str) -> Result<i32, RegistryError> {
    text.parse().map_err(|_| {
        route_not_found(format!("A schema id is a 32-bit integer, not '{}'.", names::excerpt(text)))
    })
}

fn parse_guid(text: &str) -> Result<Guid, RegistryError> {
    Guid::parse(text).ok_or_else(|| {
        RegistryError::new(code::SCHEMA_NOT_FOUND, format!("Schema {} not found", names::excerpt(text)))
            .with_advice("A guid is a UUID with hyphens.")
    })
}

fn route_not_found(advice: String) -> RegistryError {
    RegistryError::new(code::ROUTE_NOT_FOUND, "HTTP 404 Not Found").with_advice(advice)
}
