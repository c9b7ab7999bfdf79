//! A message as JMAP presents it: the parsed forms of header fields, and the tree and lists of body parts (RFC 8621 §4.1).

mod body;
mod forms;

pub use body::{BodyLists, BodyPart};
pub use forms::{AddressGroup, EmailAddress};
