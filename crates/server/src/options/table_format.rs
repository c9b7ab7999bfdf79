//! The form in which a data directory holds its tables.

use std::fmt;
use std::fs;
use std::io;
use std::path::Path;

use consensus::KEY_TEXT_VERSION;
use data_dir::at_rest::DataKeyNumber;
use kv::Layout;
use settings::TableEngine;

/// The part of the data directory that holds the tables.
pub const TABLES: &str = "tables";

/// Everything about tables on disk that only a rebuild can change.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TableFormat {
    /// The engine and its shards.
    pub layout: Layout,
    /// How the rows are encrypted.
    pub key: TableKey,
}

/// The encryption of rows.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum TableKey {
    /// The rows are not encrypted.
    None,
    /// The rows are encrypted with this data key.
    Data(DataKeyNumber),
    /// Another version has encrypted them, in a way that this one cannot read.
    Foreign,
}

impl fmt::Display for TableFormat {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.layout {
            Layout::Sled(shards) => write!(formatter, "sled with {} shards", shards.get())?,
            Layout::Fjall => formatter.write_str("fjall")?,
        }
        match self.key {
            TableKey::None => formatter.write_str(", not encrypted"),
            TableKey::Data(key) => write!(formatter, ", with data key {key}"),
            TableKey::Foreign => formatter.write_str(", encrypted by another version"),
        }
    }
}

impl TableFormat {
    /// Returns the format of the tables in a data directory, or `None` if it has none. Changes nothing.
    pub fn of(data: &Path) -> io::Result<Option<Self>> {
        let tables = data.join(TABLES);
        let entries = match fs::read_dir(&tables) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            entries => entries?,
        };
        // A start removes the tables of all other keys before it creates its own, so there is at most one set.
        for entry in entries {
            let entry = entry?;
            if let Some(name) = entry.file_name().to_string_lossy().strip_prefix("key-")
                && let Some(layout) = Layout::of(&entry.path())?
            {
                let number = name.strip_suffix(&format!("-v{KEY_TEXT_VERSION}"));
                let number = number.and_then(|number| number.parse().ok());
                let key = number.map_or(TableKey::Foreign, |number| TableKey::Data(DataKeyNumber(number)));
                return Ok(Some(Self { layout, key }));
            }
        }
        let key = TableKey::None;
        Ok(Layout::of(&tables)?.map(|layout| Self { layout, key }))
    }

    /// Returns the engine.
    #[must_use]
    pub fn engine(self) -> TableEngine {
        match self.layout {
            Layout::Sled(_) => TableEngine::Sled,
            Layout::Fjall => TableEngine::Fjall,
        }
    }
}
