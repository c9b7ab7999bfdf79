//! The jobs that bring the data of earlier releases up to date.

mod domain_index;
