//! Prints in-memory and streamed lists as tables or JSON.

use std::collections::BTreeSet;

use futures::StreamExt;
use futures::stream::BoxStream;
use mailstore::StoreError;
use serde::Serialize;

use crate::console::Console;
use crate::error::{CliError, Exit};
use crate::output::Format;
use crate::output::json::ArrayWriter;
use crate::output::table::{Column, TableWriter};

type Items<'a, T> = BoxStream<'a, Result<T, StoreError>>;

/// Prints an in-memory list.
pub(crate) fn list_all<V: Serialize, const N: usize>(
    views: impl IntoIterator<Item = V>,
    columns: [Column; N],
    row: fn(V) -> [String; N],
    format: Format,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    if format == Format::Json {
        return write_array(views, console);
    }
    let mut table = TableWriter::begin(console.output, columns);
    for view in views {
        table.push(row(view))?;
    }
    Ok(table.finish()?)
}

/// Writes a JSON array, one element per line.
pub(crate) fn write_array(
    values: impl IntoIterator<Item: Serialize>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut array = ArrayWriter::begin(console.output);
    for value in values {
        array.push(&value)?;
    }
    Ok(array.finish()?)
}

/// Prints items as they arrive, since there may be millions.
pub(crate) async fn list<T, V: Serialize, const N: usize>(
    items: Items<'_, T>,
    views: fn(&T) -> Vec<V>,
    columns: [Column; N],
    row: fn(V) -> [String; N],
    format: Format,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut has_items = false;
    let items = items.inspect(|item| has_items |= item.is_ok()).boxed();
    let outcome = match format {
        Format::Table => list_table(items, views, columns, row, console).await,
        Format::Json => list_array(items, views, console).await,
    };
    // An outage in the middle of a list leaves it incomplete, as a silent node does.
    outcome.map_err(|error| {
        if has_items && error.exit() == Exit::Unavailable {
            CliError::Explained {
                message: format!("the list is incomplete: {}", error.line()),
                exit: Exit::TemporaryFailure,
            }
        } else {
            error
        }
    })
}

async fn list_table<T, V, const N: usize>(
    mut items: Items<'_, T>,
    views: fn(&T) -> Vec<V>,
    columns: [Column; N],
    row: fn(V) -> [String; N],
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut table = TableWriter::begin(console.output, columns);
    let mut outcome = Ok(());
    while let Some(item) = items.next().await {
        match item {
            Ok(item) => views(&item).into_iter().try_for_each(|view| table.push(row(view)))?,
            Err(error) => outcome = Err(error),
        }
    }
    // Print the rows received before a failure.
    table.finish()?;
    Ok(outcome?)
}

async fn list_array<T, V: Serialize>(
    mut items: Items<'_, T>,
    views: fn(&T) -> Vec<V>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut array = ArrayWriter::begin(console.output);
    while let Some(item) = items.next().await {
        match item {
            Ok(item) => views(&item).iter().try_for_each(|view| array.push(view))?,
            Err(error) => {
                array.abandon()?;
                return Err(error.into());
            }
        }
    }
    Ok(array.finish()?)
}

/// Flushes the list, then fails if any node did not contribute to it.
pub(crate) fn check_complete(
    silent: impl Iterator<Item = String>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    console.output.flush()?;
    let silent: BTreeSet<String> = silent.collect();
    if silent.is_empty() { Ok(()) } else { Err(CliError::ListIncomplete(silent.into_iter().collect())) }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;
    use crate::TerminalPrompt;
    use crate::output::table::Align;

    /// The JSON array stays open, so that no parser takes it for the whole list.
    #[tokio::test]
    async fn interrupted_list_prints_its_rows_and_fails() {
        for (format, expected) in [(Format::Table, "NUMBER\n7\n"), (Format::Json, "[\n  7\n")] {
            let items = futures::stream::iter([Ok(7), Err(StoreError::unavailable("no leader"))]).boxed();
            let columns = [("NUMBER", Align::Left)];
            let mut output = Vec::new();
            let mut console = Console {
                input: &mut io::empty(),
                output: &mut output,
                errors: &mut io::sink(),
                prompt: &mut TerminalPrompt,
                bars: false,
            };
            let listed = list(
                items,
                |number| vec![*number],
                columns,
                |number| [number.to_string()],
                format,
                &mut console,
            )
            .await;
            assert_eq!(listed.map_err(|error| error.exit()), Err(Exit::TemporaryFailure));
            assert_eq!(String::from_utf8_lossy(&output), expected);
        }
    }
}
