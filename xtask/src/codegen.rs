//! Generates Rust from `proto/`; the output is committed in `crates/*/*/generated`. Generating it at build time would add
//! about forty crates to every build of the server.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail};
use protox::prost_reflect::prost_types::FileDescriptorSet;

use crate::generated::Generated;

/// Packages of `proto/facteur` and the folder that holds their code.
struct Packages {
    destination: &'static str,
    folders: &'static [&'static str],
    generate: fn(FileDescriptorSet, &Path) -> Result<()>,
}

const PACKAGES: &[Packages] = &[
    Packages {
        destination: "crates/model/mailstore/generated",
        folders: &["mailstore/v1"],
        generate: stored_messages,
    },
    Packages {
        destination: "crates/model/mailstore/generated",
        folders: &["support/v1"],
        generate: messages,
    },
    Packages {
        destination: "crates/model/topology/generated",
        folders: &["directory/v1"],
        generate: messages,
    },
    Packages {
        destination: "crates/cluster/rpc/generated",
        folders: &["admin/v1", "node/v1", "raft/v1"],
        generate: services,
    },
];

/// The package whose messages are stored, sent and used as they are.
const SUPPORT: &str = ".facteur.support.v1";

/// Returns the generated Rust files.
pub fn files(root: &Path) -> Result<Vec<Generated>> {
    let include = root.join("proto");
    let mut generated = Vec::new();
    for packages in PACKAGES {
        let mut files = Vec::new();
        for folder in packages.folders {
            files.extend(sources(&include.join("facteur").join(folder))?);
        }
        let descriptors = protox::compile(files, [&include])?;
        let out_dir = tempfile::tempdir()?;
        (packages.generate)(descriptors, out_dir.path())?;
        for entry in std::fs::read_dir(out_dir.path())? {
            let entry = entry?;
            generated.push(Generated {
                location: packages.destination,
                name: Some(entry.file_name().to_string_lossy().into_owned()),
                text: Some(std::fs::read_to_string(entry.path())?),
            });
        }
    }
    Ok(generated)
}

fn sources(folder: &Path) -> Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(folder).with_context(|| format!("reading {}", folder.display()))?;
    let mut files = entries.map(|entry| Ok(entry?.path())).collect::<Result<Vec<_>>>()?;
    files.retain(|path| path.extension().is_some_and(|ending| ending == "proto"));
    files.sort();
    if files.is_empty() {
        bail!("{}: no protobuf files", folder.display());
    }
    Ok(files)
}

fn messages(descriptors: FileDescriptorSet, out_dir: &Path) -> Result<()> {
    let mut config = prost_build::Config::new();
    config.bytes(["."]).out_dir(out_dir).compile_fds(descriptors)?;
    Ok(())
}

fn stored_messages(descriptors: FileDescriptorSet, out_dir: &Path) -> Result<()> {
    prost_build::Config::new()
        .bytes(["."])
        .extern_path(SUPPORT, "crate::support")
        .out_dir(out_dir)
        .compile_fds(descriptors)?;
    Ok(())
}

fn services(descriptors: FileDescriptorSet, out_dir: &Path) -> Result<()> {
    prost_build::Config::new()
        .bytes(["."])
        // Keep passwords out of `{:?}` output and thus out of logs.
        .skip_debug([".facteur.admin.v1.Secret"])
        .extern_path(SUPPORT, "::mailstore::support")
        .service_generator(Box::new(MethodDescriptors))
        .out_dir(out_dir)
        .compile_fds(descriptors)?;
    Ok(())
}

/// Emits a module for each service, with a constant of `rpc`'s `Method` type for each method. tonic's client and server
/// stubs are not generated, because they would instantiate its generics again for every method.
struct MethodDescriptors;

impl prost_build::ServiceGenerator for MethodDescriptors {
    fn generate(&mut self, service: prost_build::Service, code: &mut String) {
        let payload = |message: &str, is_stream| {
            let module = if message.starts_with("::") { "" } else { "super::" };
            if is_stream {
                format!("crate::call::Streamed<{module}{message}>")
            } else {
                format!("{module}{message}")
            }
        };
        service.comments.append_with_indent(0, code);
        *code += &format!("pub mod {} {{ use crate::call::Method;\n", snake_case(&service.name));
        for method in &service.methods {
            let name = method.name.to_uppercase();
            let request = payload(&method.input_type, method.client_streaming);
            let response = payload(&method.output_type, method.server_streaming);
            let path = format!("/{}.{}/{}", service.package, service.proto_name, method.proto_name);
            method.comments.append_with_indent(1, code);
            *code += &format!("pub const {name}: Method<{request}, {response}> = Method::new({path:?});\n");
        }
        *code += "}\n";
    }
}

fn snake_case(camel_case: &str) -> String {
    let mut snake_case = String::new();
    for letter in camel_case.chars() {
        if letter.is_ascii_uppercase() && !snake_case.is_empty() {
            snake_case.push('_');
        }
        snake_case.push(letter.to_ascii_lowercase());
    }
    snake_case
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_package_is_an_error() {
        let out_dir = tempfile::tempdir().expect("a temporary folder");
        let error = sources(out_dir.path()).expect_err("the folder is empty").to_string();
        assert!(error.ends_with("no protobuf files"), "{error}");
    }
}
