//! Finds out to whom a script can send mail, without running it.

use crate::compile::Script;
use crate::program::{Action, Text};

impl Script {
    /// Returns the address of each `redirect` and the method of each `notify`; `None` for one that is computed or a list.
    #[must_use]
    pub fn targets(&self) -> Vec<Option<String>> {
        let literal = |text: &Text| text.constant().map(|bytes| String::from_utf8_lossy(bytes).into_owned());
        let targets = self.actions().into_iter().filter_map(|action| match action {
            Action::Redirect(redirect) if redirect.is_list => Some(None),
            Action::Redirect(redirect) => Some(literal(&redirect.address)),
            Action::Notify(notify) => Some(literal(&notify.method)),
            _ => None,
        });
        targets.collect()
    }

    /// Returns whether the script has a `vacation`.
    #[must_use]
    pub fn replies(&self) -> bool {
        self.actions().iter().any(|action| matches!(action, Action::Vacation(_)))
    }

    fn actions(&self) -> Vec<&Action> {
        let mut actions = Vec::new();
        let mut blocks = vec![&self.block];
        while let Some(block) = blocks.pop() {
            for command in block {
                match &command.what {
                    Action::If { branches, otherwise } => {
                        blocks.extend(branches.iter().map(|(_, block)| block).chain([otherwise]))
                    }
                    Action::ForEveryPart(block) => blocks.push(block),
                    action => actions.push(action),
                }
            }
        }
        actions
    }
}
