//! The script management commands, available after login (RFC 5804 §2.5 to §2.12).

use bytes::Bytes;
use line_protocol::Connection;
use mailstore::script::{ScriptCommand, ScriptName};

use crate::check::{ScriptChecker, warning};
use crate::reply::{Code, Reply};
use crate::scripts::AccountScripts;
use crate::session::{Failure, ManageSieve};
use crate::wire::{write_literal_length, write_string};

/// Bytes of a script sent per chunk.
const PIECE_BYTES: usize = 64 * 1024;

impl ManageSieve {
    /// Returns the logged-in user's scripts.
    fn scripts(&self) -> Result<&AccountScripts, Failure> {
        let Some(open) = &self.open else {
            return Err(Reply::no("Log in first").into());
        };
        Ok(&open.scripts)
    }

    pub(crate) async fn list_scripts(&self, connection: &mut Connection) -> Result<Reply, Failure> {
        let list = self.scripts()?.list().await?;
        let out = connection.output();
        for name in list.sizes.keys() {
            write_string(name.as_str().as_bytes(), out);
            if list.active.as_ref() == Some(name) {
                out.extend_from_slice(b" ACTIVE");
            }
            out.extend_from_slice(b"\r\n");
        }
        Ok(Reply::ok("Listscripts completed"))
    }

    /// Sends a script, always as a literal, which is the only form that clients expect.
    pub(crate) async fn get_script(
        &self,
        name: &[u8],
        connection: &mut Connection,
    ) -> Result<Reply, Failure> {
        let scripts = self.scripts()?;
        let content = scripts.content(&script_name(name)?).await?;
        write_literal_length(content.len(), connection.output());
        for piece in content.chunks(PIECE_BYTES) {
            connection.output().extend_from_slice(piece);
            connection.checkpoint().await?;
        }
        connection.output().extend_from_slice(b"\r\n");
        Ok(Reply::ok("Getscript completed"))
    }

    /// An invalid script never replaces an existing one.
    pub(crate) async fn put_script(&self, name: &[u8], script: &[u8]) -> Result<Reply, Failure> {
        let scripts = self.scripts()?;
        let name = script_name(name)?;
        let warning = checked(&self.shared.checker, scripts, Some(&name), script).await?;
        let put = ScriptCommand::Put { name, content: Bytes::copy_from_slice(script), replace: true };
        scripts.change(put).await?;
        Ok(accepted("The script is stored", warning))
    }

    pub(crate) async fn check_script(&self, script: &[u8]) -> Result<Reply, Failure> {
        let scripts = self.scripts()?;
        let warning = checked(&self.shared.checker, scripts, None, script).await?;
        Ok(accepted("The script is valid", warning))
    }

    pub(crate) async fn have_space(&self, name: &[u8], size: u64) -> Result<Reply, Failure> {
        let scripts = self.scripts()?;
        let name = script_name(name)?;
        self.shared.checker.check_size(size)?;
        scripts.list().await?.check_space(&name, size)?;
        Ok(Reply::ok("There is enough space for the script"))
    }

    pub(crate) async fn delete_script(&self, name: &[u8]) -> Result<Reply, Failure> {
        let scripts = self.scripts()?;
        let name = script_name(name)?;
        scripts.change(ScriptCommand::Delete { name }).await?;
        Ok(Reply::ok("The script is deleted"))
    }

    pub(crate) async fn rename_script(&self, from: &[u8], to: &[u8]) -> Result<Reply, Failure> {
        let scripts = self.scripts()?;
        let from = script_name(from)?;
        let to = script_name(to)?;
        scripts.change(ScriptCommand::Rename { from, to }).await?;
        Ok(Reply::ok("The script is renamed"))
    }

    /// An empty name deactivates all scripts.
    pub(crate) async fn set_active(&self, name: &[u8]) -> Result<Reply, Failure> {
        let scripts = self.scripts()?;
        let (name, done) = if name.is_empty() {
            (None, "No script is active")
        } else {
            (Some(script_name(name)?), "The script is active")
        };
        scripts.change(ScriptCommand::Activate(name)).await?;
        Ok(Reply::ok(done))
    }
}

fn script_name(name: &[u8]) -> Result<ScriptName, Failure> {
    let name = std::str::from_utf8(name).ok().and_then(ScriptName::parse);
    name.ok_or_else(|| Reply::no("Invalid script name").into())
}

/// Rejects an invalid script. For a valid one, returns any warning for its author.
async fn checked(
    checker: &ScriptChecker,
    scripts: &AccountScripts,
    name: Option<&ScriptName>,
    script: &[u8],
) -> Result<Option<String>, Failure> {
    let script = checker.run(name, script).await?.map_err(Reply::no)?;
    if script.includes().is_empty() {
        return Ok(None);
    }
    Ok(warning(&script, &scripts.list().await?))
}

fn accepted(text: &'static str, warning: Option<String>) -> Reply {
    match warning {
        Some(warning) => Reply::ok(warning).with(Code::Warnings),
        None => Reply::ok(text),
    }
}
