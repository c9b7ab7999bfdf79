//! Builds HTML in which text stays text: markup comes only from constants.

/// A fragment of HTML.
pub(super) struct Html(String);

/// Escapes text.
pub(super) fn text(text: impl AsRef<str>) -> Html {
    Html(quick_xml::escape::partial_escape(text.as_ref()).into_owned())
}

/// Escapes text, and sets what it has in backticks as code.
pub(super) fn prose(sentences: &str) -> Html {
    let parts = sentences.split('`').enumerate().map(|(index, part)| match index % 2 {
        0 => text(part),
        _ => element("code", "", [text(part)]),
    });
    joined(parts)
}

/// Returns an element. It has no class attribute if `class` is empty.
pub(super) fn element(
    tag: &'static str,
    class: &'static str,
    children: impl IntoIterator<Item = Html>,
) -> Html {
    let Html(content) = joined(children);
    Html(match class {
        "" => format!("<{tag}>{content}</{tag}>"),
        _ => format!("<{tag} class=\"{class}\">{content}</{tag}>"),
    })
}

pub(super) fn table<const N: usize>(titles: [&str; N], rows: impl Iterator<Item = [Html; N]>) -> Html {
    let row = |tag, cells: [Html; N]| element("tr", "", cells.map(|cell| element(tag, "", [cell])));
    let head = element("thead", "", [row("th", titles.map(text))]);
    element("table", "", [head, element("tbody", "", rows.map(|cells| row("td", cells)))])
}

pub(super) fn document(title: &str, body: impl IntoIterator<Item = Html>) -> String {
    let Html(title) = text(title);
    let Html(body) = joined(body);
    let style = include_str!("style.css");
    format!(
        "<!DOCTYPE html>\n<html lang=\"en\"><head><meta charset=\"utf-8\">\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\
         <link rel=\"icon\" href=\"data:,\"><title>{title}</title><style>{style}</style></head>\
         <body>{body}</body></html>\n"
    )
}

fn joined(parts: impl IntoIterator<Item = Html>) -> Html {
    Html(parts.into_iter().map(|part| part.0).collect())
}
