// A user's download of all their mail.

import { call } from "./api.js";
import { button } from "./dialogs.js";
import { element } from "./dom.js";
import { formatSize } from "./format.js";
import { t } from "./language.js";
import { announce, paragraph } from "./notices.js";
import { BASE_URL } from "./site.js";
import { card } from "./ui.js";

/** @import { Account } from "./types.js" */

/** Only a form makes the browser write a response straight to disk. It keeps the token out of URLs, and so out of logs. */
async function startDownload() {
  const { token } = await call("POST", "/me/archive/token");
  const field = element("input", { type: "hidden", name: "token", value: token });
  const form = element("form", { method: "post", action: `${BASE_URL}/v1/me/archive`, hidden: true }, field);
  document.body.append(form);
  form.submit();
  form.remove();
  announce(t`The download is starting. Your browser shows its progress.`);
}

/** @param {Account} account */
export function downloadTask(account) {
  return card(
    t`All your mail in one ZIP file`,
    button(t`Download`, startDownload, "primary"),
    paragraph(t`It takes about ${formatSize(account.usage.storage_bytes)}, and has your folders with one file for each message.`),
    paragraph(t`Any mail program opens these files. Deleted mail and folders that others share with you are not included.`),
    paragraph(t`The file is not encrypted, so keep it in a safe place. If the download breaks off, start it again.`),
  );
}
