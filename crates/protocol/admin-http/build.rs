//! Joins the console's modules into one script, and its translations into one JSON object.
//!
//! A single inline script has a hash for the content security policy, needs no path, and cannot mix the versions of two nodes.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{env, fs, io};

const SOURCES: &str = "console";

fn main() -> io::Result<()> {
    let output = env::var_os("OUT_DIR").map(PathBuf::from).ok_or(io::ErrorKind::NotFound)?;
    let mut script = String::new();
    append_module("main.js", &mut BTreeSet::new(), &mut script)?;
    fs::write(output.join("script.js"), script)?;
    fs::write(output.join("languages.json"), languages()?)
}

/// Appends a module after those that it imports, which is the order in which a browser would run them. The modules then share one
/// scope, so no two may declare the same name, and an import cannot rename.
fn append_module(name: &str, appended: &mut BTreeSet<String>, script: &mut String) -> io::Result<()> {
    if !appended.insert(name.to_owned()) {
        return Ok(());
    }
    let path = Path::new(SOURCES).join(name);
    println!("cargo::rerun-if-changed={}", path.display());
    let source = fs::read_to_string(path)?;
    let mut body = String::new();
    for statement in source.split_inclusive(";\n") {
        if let Some((comment, import)) = statement.split_once("import {")
            && (comment.is_empty() || comment.ends_with('\n'))
        {
            let imported = imported_module(import);
            let imported =
                imported.ok_or_else(|| io::Error::other(format!("{name}: unsupported import {{{import}")))?;
            append_module(imported, appended, script)?;
        } else {
            body.push_str(statement);
        }
    }
    for line in body.split_inclusive('\n') {
        script.push_str(line.strip_prefix("export ").unwrap_or(line));
    }
    Ok(())
}

/// Returns the file of an import that continues like ` a, b } from "./file.js";`.
fn imported_module(import: &str) -> Option<&str> {
    let (names, file) = import.split_once("} from \"./")?;
    if names.contains(" as ") { None } else { file.strip_suffix("\";\n") }
}

fn languages() -> io::Result<String> {
    let directory = Path::new(SOURCES).join("languages");
    println!("cargo::rerun-if-changed={}", directory.display());
    let mut members = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str());
        if let Some(language) = name.and_then(|name| name.strip_suffix(".json")) {
            members.push(format!("\"{language}\":{}", fs::read_to_string(&path)?));
        }
    }
    members.sort();
    Ok(format!("{{{}}}", members.join(",")))
}
