//! Writes options into the text of a settings file, and keeps its comments and layout.

use toml::de::{DeTable, DeValue};

use crate::value::quoted;

/// Returns `text` as a TOML string.
pub fn string(text: &str) -> String {
    quoted(text)
}

/// Returns a TOML array of strings.
pub fn list(items: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let items: Vec<_> = items.into_iter().map(|item| quoted(item.as_ref())).collect();
    format!("[{}]", items.join(", "))
}

/// Returns the strings in a TOML value, which is one or an array of them.
pub fn strings(value: &str) -> Vec<String> {
    let Ok(parsed) = DeValue::parse(value) else {
        return Vec::new();
    };
    match parsed.get_ref() {
        DeValue::Array(items) => {
            items.iter().filter_map(|item| item.get_ref().as_str()).map(str::to_owned).collect()
        }
        other => other.as_str().map(str::to_owned).into_iter().collect(),
    }
}

/// Returns the file with the option `key` set to `value`, which is TOML. The caller must validate the result.
pub fn with_option(text: &str, key: &str, value: &str) -> String {
    let (section, name) = key.split_once('.').unwrap_or((key, ""));
    let (document, _) = DeTable::parse_recoverable(text);
    let Some((header, table)) = document.get_ref().iter().find(|(header, _)| header.get_ref() == section)
    else {
        return format!("{text}\n[{section}]\n{name} = {value}\n");
    };
    let mut options = table.get_ref().as_table().into_iter().flat_map(|table| table.iter());
    let mut edited = text.to_owned();
    if let Some((_, old)) = options.find(|(option, _)| option.get_ref() == name) {
        edited.replace_range(old.span(), value);
        return edited;
    }
    if !text[..header.span().start].trim_end().ends_with('[') {
        // The section is written with dotted keys.
        return format!("{key} = {value}\n{text}");
    }
    let line_end = |from: usize| text[from..].find('\n').map_or(text.len(), |length| from + length);
    let body = line_end(header.span().end);
    let section_end = text[body..].find("\n[").map_or(text.len(), |length| body + length);
    // The sample file has each default as a comment, below its description.
    let place = match text[body..section_end].find(&format!("\n#{name} = ")) {
        Some(offset) => body + offset..line_end(body + offset + 1),
        None => body..body,
    };
    edited.replace_range(place, &format!("\n{name} = {value}"));
    edited
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn option_is_set_and_everything_else_stays() {
        for (before, after) in [
            ("# mine\n", "# mine\n\n[cluster]\nzone = 'a'\n"),
            ("[cluster] # mine", "[cluster] # mine\nzone = 'a'"),
            ("[cluster]\nzone = [\n1] # mine\n", "[cluster]\nzone = 'a' # mine\n"),
            ("[cluster]\n# Zone.\n#zone = ''\n[log]\n", "[cluster]\n# Zone.\nzone = 'a'\n[log]\n"),
            ("[cluster]\n[log]\n#zone = ''\n", "[cluster]\nzone = 'a'\n[log]\n#zone = ''\n"),
            ("cluster.site = 'b'\n", "cluster.zone = 'a'\ncluster.site = 'b'\n"),
        ] {
            assert_eq!(with_option(before, "cluster.zone", "'a'"), after);
        }
    }

    #[test]
    fn strings_survive_quoting() {
        assert_eq!(strings(&list(["a\"b", "c\\"])), ["a\"b", "c\\"]);
        assert_eq!(strings(&string("/etc/a b")), ["/etc/a b"]);
    }
}
