//! Finds out to whom a script can send mail, without running it.

use crate::compile::Script;
use crate::program::{Action, Text};

impl Script {
    /// Returns the address of each `redirect` and the method of each `notify`; `None` for one that is computed or a list.
    #[must_use]
    pub fn targets(&self) -> Vec<Option<String>> {
        let literal = |text: &Text| {
            text.constant()
                .map(|bytes| String::from_utf8_lossy(bytes).into_owned())
        };
        let (mut targets, mut blocks) = (Vec::new(), vec![&self.block]);
        while let Some(block) = blocks.pop() {
            for command in block {
                match &command.what {
                    Action::If { branches, otherwise } => {
                        blocks.extend(branches.iter().map(|(_, block)| block).chain([otherwise]))
                    }
                    Action::ForEveryPart(block) => blocks.push(block),
                    Action::Redirect(redirect) => {
                        targets.push(literal(&redirect.address).filter(|_| !redirect.is_list))
                    }
                    Action::Notify(notify) => targets.push(literal(&notify.method)),
                    _ => {}
                }
            }
        }
        targets
    }
}
