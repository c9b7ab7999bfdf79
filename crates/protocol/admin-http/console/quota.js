// The form of a quota.

import { optionalField } from "./fields.js";
import { GIB, sentences } from "./format.js";
import { ask, conflictCheck } from "./forms.js";
import { t } from "./language.js";

/** @import { Quota } from "./types.js" */

/**
 * @param {string} title @param {Quota} quota @param {string} text
 * @param {{read: () => Promise<Quota>, save: (change: Quota) => Promise<unknown>}} stored
 */
export function editQuota(title, quota, text, { read, save }) {
  const shown = quota.storage_bytes === null ? "" : String(Number((quota.storage_bytes / GIB).toPrecision(4)));
  const checkUnchanged = conflictCheck(quota, read);
  ask({
    title,
    text,
    fields: [
      optionalField(t`Storage in GiB`, "storage", { type: "number", min: "0", step: "any", value: shown }),
      optionalField(t`Messages`, "messages", { type: "number", min: "1", value: quota.messages?.toString() }),
    ],
    verb: t`Save`,
    action: async ({ storage, messages }, isRepeat) => {
      const bytes = storage ? Math.round(Number(storage) * GIB) : null;
      if (bytes === 0) throw new Error(sentences(t`A quota of 0 would refuse all mail.`, text));
      await checkUnchanged(isRepeat);
      // The field is rounded, so an unchanged one keeps the stored size.
      await save({
        storage_bytes: storage === shown ? quota.storage_bytes : bytes,
        messages: messages ? Number(messages) : null,
      });
    },
    done: t`Saved the quota.`,
  });
}
