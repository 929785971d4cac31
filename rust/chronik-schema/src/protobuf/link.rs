//! Resolves a file against its imports, which are references or built in. Nothing is read from a disk or a network.

use std::collections::{BTreeSet, HashMap, HashSet};

use prost_reflect::{DescriptorPool, DynamicMessage, FileDescriptor, ReflectMessage as _};

use super::check::Checker;
use super::source::{Source, set_imports};
use super::{built_in, prune};
use crate::error::{SchemaError, quoted};
use crate::format::Dependency;
use crate::import_cache::ImportCache;
use crate::limits::{MAX_PROTOBUF_DEPTH, MAX_PROTOBUF_FILES, MAX_PROTOBUF_NAME_BYTES};

/// The name of the file in a serialized descriptor, as Confluent's clients expect it.
const ROOT_NAME: &str = "default";

/// The number of `FileDescriptorProto.dependency`.
const IMPORTS: i32 = 3;

/// A file whose names and options are resolved.
#[derive(Debug)]
pub(super) struct LinkedFile {
    /// Its list of dependencies also has the files that it sees through `import public`.
    pub(super) file: FileDescriptor,
    /// The imports as declared.
    pub(super) imports: Vec<String>,
    /// Indexes into `imports`.
    pub(super) public_imports: Vec<i32>,
}

impl LinkedFile {
    pub(super) fn new(
        text: &str,
        dependencies: &[Dependency<'_>],
        cache: &ImportCache,
    ) -> Result<Self, SchemaError> {
        let mut source = Source::parse(text)?;
        match Self::of_source(&source, dependencies, cache) {
            Err(error) if source.add_implied_import(&error) => Self::of_source(&source, dependencies, cache),
            result => result,
        }
    }

    fn of_source(
        source: &Source,
        dependencies: &[Dependency<'_>],
        cache: &ImportCache,
    ) -> Result<Self, SchemaError> {
        let mut linker = Linker {
            references: dependencies.iter().map(|dependency| (dependency.name, dependency.text)).collect(),
            ..Linker::default()
        };
        if !source.proto.dependency.is_empty() {
            let imported = cache.get_or_parse(&source.proto.dependency, dependencies, || {
                linker.import_all(source)?;
                Ok((linker.files.clone(), prune::memory_bytes(&linker.files.pool)))
            })?;
            linker.files = Files::clone(&imported);
        }
        let mut name = ROOT_NAME.to_owned();
        while linker.references.contains_key(name.as_str()) {
            name.push('_');
        }
        // Options are read with the types of the linked `descriptor.proto`, so only the built-in one is safe to link.
        let built_in = built_in::replacement(&source.proto).map(Source::from_proto);
        if built_in.is_none() {
            linker.files.checker.check(source)?;
        }
        let source = built_in.as_ref().unwrap_or(source);
        linker.files.add(&name, source)?;
        Ok(Self {
            file: linker.files.pool.get_file_by_name(&name).expect("the file was just added"),
            imports: source.proto.dependency.clone(),
            public_imports: source.proto.public_dependency.clone(),
        })
    }

    /// The file's `FileDescriptorProto`, with the values of custom options.
    pub(super) fn descriptor(&self) -> DynamicMessage {
        let imported = self.file.parent_pool().get_message_by_name("google.protobuf.FileDescriptorProto");
        let message = (imported.filter(|message| message.parent_file().name() == built_in::DESCRIPTOR))
            .unwrap_or_else(|| self.file.file_descriptor_proto().descriptor());
        let mut descriptor = DynamicMessage::decode(message, self.file.encode_to_vec().as_slice())
            .expect("the nesting of messages and options is within the decoder's limit");
        set_imports(&mut descriptor, &self.imports, &self.public_imports);
        descriptor
    }
}

/// The files that have been linked.
#[derive(Clone, Default)]
struct Files {
    checker: Checker,
    pool: DescriptorPool,
    /// For each linked file, the files that it exports with `import public`, transitively. `prost-reflect` 0.16
    /// follows only one level of these, and takes exponential time on diamonds, so it gets flattened imports.
    exports: HashMap<String, BTreeSet<String>>,
}

impl Files {
    /// Links a file whose imports have been added.
    fn add(&mut self, name: &str, source: &Source) -> Result<(), SchemaError> {
        let declared = &source.proto.dependency;
        let (mut visible, mut exports) = (BTreeSet::new(), BTreeSet::new());
        for (index, import) in (0..).zip(declared) {
            visible.extend(self.exports[import].iter().cloned());
            if source.proto.public_dependency.contains(&index) {
                exports.extend(self.exports[import].iter().chain([import]).cloned());
            }
        }
        let indirect = visible.into_iter().filter(|import| !declared.contains(import));
        let imports: Vec<String> = declared.iter().cloned().chain(indirect).collect();
        source.add_to(&mut self.pool, name, &imports)?;
        self.exports.insert(name.to_owned(), exports);
        Ok(())
    }
}

#[derive(Default)]
struct Linker<'a> {
    references: HashMap<&'a str, &'a str>,
    files: Files,
    /// The chain of imports that leads to the current file.
    chain: Vec<String>,
}

impl Linker<'_> {
    fn import_all(&mut self, source: &Source) -> Result<(), SchemaError> {
        let mut seen = HashSet::new();
        for (index, import) in (0..).zip(&source.proto.dependency) {
            let error = |problem: &str| {
                source.error_at(&[IMPORTS, index], format!("import {} {problem}", quoted(import)))
            };
            if !seen.insert(import) {
                return Err(error("is listed twice"));
            }
            if !self.files.exports.contains_key(import) {
                self.import(import, error)?;
            }
        }
        Ok(())
    }

    /// Finds and links an imported file. `error` reports a problem at the import statement.
    fn import(&mut self, name: &str, error: impl Fn(&str) -> SchemaError) -> Result<(), SchemaError> {
        if self.chain.iter().any(|outer| outer == name) {
            return Err(error("is cyclic; move the shared types to a file of their own"));
        }
        if self.chain.len() >= MAX_PROTOBUF_DEPTH {
            return Err(error(&format!("exceeds the limit of {MAX_PROTOBUF_DEPTH} levels of imports")));
        }
        if self.files.exports.len() + self.chain.len() >= MAX_PROTOBUF_FILES {
            return Err(error(&format!("exceeds the limit of {MAX_PROTOBUF_FILES} imported files")));
        }
        if name.len() > MAX_PROTOBUF_NAME_BYTES {
            return Err(error(&format!("exceeds the limit of {MAX_PROTOBUF_NAME_BYTES} bytes for a name")));
        }
        let in_import =
            |error: SchemaError| if error.dependency.is_some() { error } else { error.in_dependency(name) };
        let mut source = if let Some(proto) = built_in::well_known(name) {
            Source::from_proto(proto)
        } else {
            let text = (self.references.get(name).copied().or_else(|| built_in::source(name)))
                .ok_or_else(|| error("not found; register that file and add a reference with this name"))?;
            let source = Source::parse(text).map_err(in_import)?;
            self.files.checker.check(&source).map_err(in_import)?;
            source
        };
        self.chain.push(name.to_owned());
        self.import_all(&source).map_err(in_import)?;
        if let Err(error) = self.files.add(name, &source) {
            if !source.add_implied_import(&error) {
                return Err(in_import(error));
            }
            self.import_all(&source).and_then(|()| self.files.add(name, &source)).map_err(in_import)?;
        }
        self.chain.pop();
        Ok(())
    }
}
