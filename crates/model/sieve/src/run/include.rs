//! Scripts that other scripts include (RFC 6609).

use std::sync::Arc;

use super::{Flow, Frame, Halt, Run};
use crate::program::Include;

impl Run<'_, '_> {
    pub(super) fn include(&mut self, include: &Include) -> Result<Flow, Halt> {
        let key = (include.location, include.name.clone());
        // A running script counts as included, so `:once` skips it (§3.2).
        if include.once && self.included.contains(&key) {
            return Ok(Flow::Next);
        }
        if self.frame.chain.contains(&key) {
            return Err(format!("The script \"{}\" includes itself.", include.name).into());
        }
        if self.frame.chain.len() + 1 >= self.options.include_depth_max {
            return Err("Includes are nested too deeply.".into());
        }
        self.budget.include()?;
        let Some(script) = self.context.script(include.location, &include.name)? else {
            return if include.optional {
                Ok(Flow::Next)
            } else {
                Err(format!("The included script \"{}\" does not exist.", include.name).into())
            };
        };
        self.included.insert(key.clone());
        let mut chain = self.frame.chain.clone();
        chain.push(key);
        let frame = Frame {
            name: Some(include.name.clone()),
            root: self.part(),
            loops: self.loops.len(),
            chain,
            ..Frame::of(self.frame.script, &script)
        };
        let outer = std::mem::replace(&mut self.frame, frame);
        // On error the frame is left in place, since it records the error's location.
        let flow = self.block(&Arc::clone(&script).block)?;
        self.frame = outer;
        Ok(match flow {
            Flow::Stop => Flow::Stop,
            Flow::Next | Flow::Return | Flow::Break(_) => Flow::Next,
        })
    }
}
