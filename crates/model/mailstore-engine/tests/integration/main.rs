//! Integration tests of `mailstore`, linked as one binary.

mod corruption;
mod model;
mod row_kinds;
