//! Joins the console's translations into one JSON object, so that another language is one more file.

use std::path::PathBuf;
use std::{env, fs, io};

const LANGUAGES: &str = "console/languages";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={LANGUAGES}");
    let mut members = Vec::new();
    for entry in fs::read_dir(LANGUAGES)? {
        let path = entry?.path();
        let name = path.file_name().and_then(|name| name.to_str());
        if let Some(language) = name.and_then(|name| name.strip_suffix(".json")) {
            members.push(format!("\"{language}\":{}", fs::read_to_string(&path)?));
        }
    }
    members.sort();
    let output = env::var_os("OUT_DIR").map(PathBuf::from).ok_or(io::ErrorKind::NotFound)?;
    fs::write(output.join("languages.json"), format!("{{{}}}", members.join(",")))
}
