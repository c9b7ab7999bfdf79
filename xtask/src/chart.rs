//! Generates the derived parts of the Helm chart: its version, the values table in its README, the server's settings
//! in its schema, and copies of the dashboards and alerts, which a chart must bundle.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::Path;

use anyhow::{Context, Result, bail};

use crate::generated::Generated;

const MANIFEST: &str = "helm/facteur/Chart.yaml";
const README: &str = "helm/facteur/README.md";
const VALUES: &str = "helm/facteur/values.yaml";
const SCHEMA: &str = "helm/facteur/values.schema.json";

/// The table follows this line and runs to the end of the README.
const TABLE: &str = "<!-- From here made by `cargo xtask fix --generated` from values.yaml. -->\n";
/// The settings follow this line and run to the end of the schema.
const DEFINITIONS: &str = "  \"definitions\": {\n";

/// The files that the chart bundles: source folder, destination folder and suffix.
const COPIES: &[(&str, &str, &str)] = &[
    ("deploy/grafana", "helm/facteur/files/dashboards", ".json"),
    ("deploy/prometheus", "helm/facteur/files/rules", ".rules.yaml"),
];

/// Returns the chart's generated files.
pub fn files(root: &Path) -> Result<Vec<Generated>> {
    let read =
        |path: &str| std::fs::read_to_string(root.join(path)).with_context(|| format!("reading {path}"));
    let mut files = vec![
        Generated::new(MANIFEST, with_version(&read(MANIFEST)?, env!("CARGO_PKG_VERSION"))),
        Generated::new(README, with_end(&read(README)?, TABLE, &table(&read(VALUES)?)?)?),
        Generated::new(SCHEMA, with_end(&read(SCHEMA)?, DEFINITIONS, &options())?),
    ];
    for (from, to, ending) in COPIES {
        files.extend(copies(root, from, to, ending)?);
    }
    Ok(files)
}

/// Gives the chart, and the image that it installs by default, this version.
fn with_version(manifest: &str, version: &str) -> String {
    let line = |line: &str| match line.split_once(':') {
        Some(("version", _)) => format!("version: {version}\n"),
        Some(("appVersion", _)) => format!("appVersion: \"{version}\"\n"),
        _ => format!("{line}\n"),
    };
    manifest.lines().map(line).collect()
}

/// Replaces everything after a marker line.
fn with_end(text: &str, line: &str, end: &str) -> Result<String> {
    let (kept, _) =
        text.split_once(line).with_context(|| format!("the line `{}` is missing", line.trim()))?;
    Ok([kept, line, end].concat())
}

/// Returns the copies of a folder's files. A copy whose original was deleted is deleted too.
fn copies(root: &Path, from: &str, to: &'static str, ending: &str) -> Result<Vec<Generated>> {
    let originals = texts(&root.join(from), ending)?;
    let mut copies: BTreeMap<String, Option<String>> = BTreeMap::new();
    copies.extend(texts(&root.join(to), ending)?.into_keys().map(|name| (name, None)));
    copies.extend(originals.into_iter().map(|(name, text)| (name, Some(text))));
    let generated = copies.into_iter().map(|(name, text)| Generated { location: to, name: Some(name), text });
    Ok(generated.collect())
}

/// Returns the contents of a folder's files with this suffix; empty if the folder does not exist.
fn texts(folder: &Path, ending: &str) -> Result<BTreeMap<String, String>> {
    let mut texts = BTreeMap::new();
    if !folder.exists() {
        return Ok(texts);
    }
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.ends_with(ending) {
            texts.insert(name, std::fs::read_to_string(entry.path())?);
        }
    }
    Ok(texts)
}

/// Returns the schema of all settings, so that a wrong name or value is rejected before any pod restarts.
fn options() -> String {
    let mut sections: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for option in settings::options() {
        let line = format!("            \"{}\": {}", option.name, json_kind(&option));
        sections.entry(option.section).or_default().push(line);
    }
    let sections: Vec<String> = sections
        .into_iter()
        .map(|(section, lines)| {
            format!(
                "        \"{section}\": {{\n          \"type\": \"object\",\n          \"additionalProperties\": false,\n          \
                 \"properties\": {{\n{}\n          }}\n        }}",
                lines.join(",\n")
            )
        })
        .collect();
    format!(
        "    \"settings\": {{\n      \"type\": \"object\",\n      \"additionalProperties\": false,\n      \
         \"properties\": {{\n{}\n      }}\n    }}\n  }}\n}}\n",
        sections.join(",\n")
    )
}

/// Returns the JSON schema of a setting. YAML may parse a numeric-looking word as a number, and zero needs no unit.
fn json_kind(option: &settings::OptionInfo) -> String {
    let (form, or_word) = match option.form.rsplit_once("; ") {
        Some((form, "empty for none")) => (form, "|"),
        Some((form, "or \"auto\"")) => (form, "|auto"),
        _ => (option.form.as_str(), ""),
    };
    if let Some(words) = form.strip_prefix("one of ") {
        return if words.contains(|c: char| c.is_ascii_digit()) {
            // Helm's validator treats 1.2 and "1.2" as equal, so it rejects an enum with both.
            format!(
                "{{\"type\": [\"string\", \"number\"], \"pattern\": \"^({})$\"}}",
                words.replace('"', "").replace('.', "[.]").replace(", ", "|")
            )
        } else {
            format!("{{\"enum\": [{words}]}}")
        };
    }
    let measured = |units: &str| {
        format!(
            "{{\"type\": [\"string\", \"integer\"], \"pattern\": \"^(0|[0-9]+ ?({units}){or_word})$\", \"maximum\": 0}}"
        )
    };
    match form.split([',', ':']).next().unwrap_or_default() {
        "true or false" if or_word == "|auto" => "{\"enum\": [true, false, \"auto\"]}".to_owned(),
        "true or false" => "{\"type\": \"boolean\"}".to_owned(),
        "list of" => "{\"type\": [\"array\", \"string\"]}".to_owned(),
        "size" => measured("B|KiB|MiB|GiB|TiB"),
        "duration" => measured("ms|s|m|h|d"),
        "whole number" if or_word == "|auto" => {
            format!("{{\"type\": [\"integer\", \"string\"], \"pattern\": \"^auto$\"{}}}", json_range(option))
        }
        "whole number" => format!("{{\"type\": \"integer\"{}}}", json_range(option)),
        "number" => format!("{{\"type\": \"number\"{}}}", json_range(option)),
        _ => "{\"type\": [\"string\", \"number\"]}".to_owned(),
    }
}

fn json_range(option: &settings::OptionInfo) -> String {
    let range = option.range.map(|(min, max)| format!(", \"minimum\": {min}, \"maximum\": {max}"));
    range.unwrap_or_default()
}

/// Returns the table of all values with their comments.
fn table(values: &str) -> Result<String> {
    let lines: Vec<&str> = values.lines().collect();
    let mut text = String::from("\n| Value | Default | What it is |\n|---|---|---|\n");
    for row in rows(&lines, "")? {
        let about = row.about.replace('|', "\\|");
        let _ = writeln!(text, "| `{}` | `{}` | {about} |", row.key, row.default);
    }
    Ok(text)
}

/// A chart value with its default and its comment.
#[derive(Debug, PartialEq, Eq)]
struct Row {
    key: String,
    default: String,
    about: String,
}

/// Parses the values of one level. A key whose children have their own comments is only a heading.
fn rows(lines: &[&str], prefix: &str) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    let mut about = Vec::new();
    let mut rest = lines;
    while let Some((line, behind)) = rest.split_first() {
        rest = behind;
        let line = line.trim();
        if let Some(comment) = line.strip_prefix('#') {
            about.push(comment.trim());
            continue;
        }
        if let Some((key, value)) = line.split_once(':') {
            let (body, behind) = body(lines, rest);
            rest = behind;
            let key = format!("{prefix}{key}");
            if body.iter().any(|line| line.trim_start().starts_with('#')) {
                rows.extend(rows_below(body, &key)?);
            } else if about.is_empty() {
                bail!("{VALUES}: `{key}` has no comment");
            } else {
                let value = value.trim();
                let default = if value.is_empty() { flow(body) } else { value.to_owned() };
                let about = about.join(" ");
                rows.push(Row { key, default, about });
            }
        }
        about.clear();
    }
    Ok(rows)
}

fn rows_below(body: &[&str], key: &str) -> Result<Vec<Row>> {
    rows(body, &format!("{key}."))
}

/// Splits off the lines that are indented deeper than this level.
fn body<'a, 'b>(level: &[&str], rest: &'a [&'b str]) -> (&'a [&'b str], &'a [&'b str]) {
    let indent = |line: &str| line.len() - line.trim_start().len();
    let own = level.iter().find(|line| !line.trim().is_empty());
    let own = own.map_or(0, |line| indent(line));
    let deeper = rest.iter().take_while(|line| indent(line) > own).count();
    rest.split_at(deeper)
}

/// Converts maps, and lists of single-key maps, to YAML flow style.
fn flow(block: &[&str]) -> String {
    let mut parts = Vec::new();
    let mut rest = block;
    while let Some((line, behind)) = rest.split_first() {
        let (below, behind) = body(block, behind);
        rest = behind;
        let line = line.trim();
        parts.push(match line.strip_prefix("- ") {
            Some(item) => format!("{{{item}}}"),
            None if below.is_empty() => line.to_owned(),
            None => format!("{line} {}", flow(below)),
        });
    }
    let parts_shown = parts.join(", ");
    if block.first().is_some_and(|line| line.trim().starts_with("- ")) {
        format!("[{parts_shown}]")
    } else {
        format!("{{{parts_shown}}}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows_of(text: &str) -> Result<Vec<Row>> {
        rows(&text.lines().collect::<Vec<_>>(), "")
    }

    #[test]
    fn each_value_is_a_row() {
        let text = "# About the file.\n\n# One\n# thing.\na: 1\n\nb:\n  # Two.\n  c: \"\"\n  # Three.\n  d:\n    e: 5m\n    \
                    f:\n      g: 1\n  # Four.\n  h:\n    - i: {}\n";
        let rows = rows_of(text).expect("valid");
        let shown = rows.iter().map(|row| {
            let Row { key, default, about } = row;
            format!("{key}={default}: {about}")
        });
        let expected =
            ["a=1: One thing.", "b.c=\"\": Two.", "b.d={e: 5m, f: {g: 1}}: Three.", "b.h=[{i: {}}]: Four."];
        assert_eq!(shown.collect::<Vec<_>>(), expected);
    }

    #[test]
    fn value_without_comment_is_rejected() {
        let error = rows_of("# One.\na: 1\nb: 2\n").expect_err("refused");
        assert!(error.to_string().contains("`b` has no comment"), "{error}");
    }

    #[test]
    fn chart_and_image_get_the_version() {
        assert_eq!(
            with_version("apiVersion: v2\nversion: 1.0.0\nappVersion: \"0.9.0\"\n", "1.2.3"),
            "apiVersion: v2\nversion: 1.2.3\nappVersion: \"1.2.3\"\n"
        );
    }

    #[test]
    fn text_after_marker_is_replaced() {
        assert_eq!(with_end("a\nb\nold", "b\n", "new").expect("there"), "a\nb\nnew");
        assert!(with_end("a\n", "b\n", "new").is_err());
    }

    #[test]
    fn every_option_is_in_the_schema() {
        let text = format!("{{{}", options().trim_end().trim_end_matches('}').trim_end());
        let schema: serde_json::Value = serde_json::from_str(&text).expect("JSON");
        let kind =
            |section: &str, name: &str| schema["settings"]["properties"][section]["properties"][name].clone();
        assert_eq!(kind("imap", "compress")["type"], "boolean");
        assert_eq!(kind("storage", "kv_shards")["maximum"], 64);
        assert_eq!(kind("passthrough", "starttls")["type"], "boolean");
        assert_eq!(kind("limits", "append_bytes_max")["maximum"], 0);
        assert_eq!(kind("telemetry", "trace_ratio")["type"], "number");
        assert_eq!(kind("log", "level")["enum"][0], "error");
        assert_eq!(kind("tls", "min_version")["pattern"], "^(1[.]2|1[.]3)$");
    }

    #[test]
    fn copies_follow_their_originals() {
        let root = tempfile::tempdir().expect("a folder");
        for (path, text) in [("from/a.json", "1"), ("from/b.txt", ""), ("to/old.json", "")] {
            let path = root.path().join(path);
            std::fs::create_dir_all(path.parent().expect("a parent")).expect("made");
            std::fs::write(path, text).expect("written");
        }
        let copies = copies(root.path(), "from", "to", ".json").expect("read");
        let shown = copies.iter().map(|file| (file.name.as_deref(), file.text.as_deref()));
        let shown: Vec<_> = shown.collect();
        assert_eq!(shown, [(Some("a.json"), Some("1")), (Some("old.json"), None)]);
    }
}
