//! Finds out to whom a script can send mail, without running it.

use crate::compile::Script;
use crate::program::{Action, Test, TestKind, Text};

impl Script {
    /// Returns the address of each `redirect` and the method of each `notify`; `None` for one that is computed or a list.
    #[must_use]
    pub fn targets(&self) -> Vec<Option<String>> {
        let literal = |text: &Text| text.constant().map(|bytes| String::from_utf8_lossy(bytes).into_owned());
        let targets = self.actions(|_| true).into_iter().filter_map(|action| match action {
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
        self.actions(|_| true).iter().any(|action| matches!(action, Action::Vacation(_)))
    }

    /// Returns whether the script can redirect, notify or reply. Webmails disable a rule with `if false`, so that does not count.
    #[must_use]
    pub fn sends(&self) -> bool {
        self.actions(|test| !matches!(test.what, TestKind::Constant(false)))
            .iter()
            .any(|action| matches!(action, Action::Redirect(_) | Action::Notify(_) | Action::Vacation(_)))
    }

    /// Returns the actions, without those in a branch whose test is not followed.
    fn actions(&self, is_followed: fn(&Test) -> bool) -> Vec<&Action> {
        let mut actions = Vec::new();
        let mut blocks = vec![&self.block];
        while let Some(block) = blocks.pop() {
            for command in block {
                match &command.what {
                    Action::If { branches, otherwise } => {
                        let followed = branches.iter().filter(|(test, _)| is_followed(test));
                        blocks.extend(followed.map(|(_, block)| block).chain([otherwise]))
                    }
                    Action::ForEveryPart(block) => blocks.push(block),
                    action => actions.push(action),
                }
            }
        }
        actions
    }
}
