// Passwords and app passwords, and securing a stolen account.

function suggestedPassword() {
  return field("New password", "password", { value: randomCode(4) }, "This one is random. You can type another.");
}

/** @param {string} password */
function handOver(password) {
  return [paragraph("Give this password to the owner, and ask them to change it. It is not shown again."), copyable(password)];
}

/** @param {Account} account */
function resetPassword(account) {
  ask({
    title: `Reset the password of ${account.address}?`,
    text: "The old password stops working, and sessions end. App passwords, forwards and filters stay: if the account was stolen, secure it instead.",
    fields: suggestedPassword(),
    verb: "Reset password",
    isDestructive: true,
    action: async ({ password }) => {
      await call("PUT", accountPath(account, "password"), { password });
      tell(`${account.address} has a new password`, handOver(password));
    },
  });
}

/** @param {Account} account */
async function secureAccount(account) {
  /** @type {Inventory} */
  const inventory = await get(accountPath(account, "inventory"));
  const external = notice(
    "warning",
    "Another system holds the password. Change it there first, or the intruder can log in again.",
  );
  ask({
    title: `Secure ${account.address}?`,
    text: "This ends all sessions, and disables whatever an intruder could have left behind. It deletes no mail and no filter script.",
    fields: [inventory.external_password ? external : suggestedPassword(), ...inventoryList(inventory)],
    verb: "Secure account",
    isDestructive: true,
    action: async ({ password }) => {
      /** @type {Inventory} */
      const disabled = await call("POST", accountPath(account, "secure"), { password });
      const list = disabled.items.length > 0 && [
        paragraph("These were disabled. The history names them too, so that the owner can put back what was theirs."),
        ...inventoryList(disabled),
      ];
      tell(`${account.address} is secured`, password && handOver(password), list);
    },
  });
}

/** @param {Account} account */
function changeOwnPassword({ address }) {
  const fresh = { type: "password", autocomplete: "new-password", minlength: "8" };
  const login = current.login;
  ask({
    title: `Change the password of ${address}`,
    text: "Your mail programs will ask for the new password. App passwords stay valid.",
    fields: [
      input({ hidden: true, autocomplete: "username", value: address }),
      field("Current password", "old", { type: "password", autocomplete: "current-password" }),
      field("New password", "password", fresh, "At least 8 characters, and not easy to guess."),
      field("Repeat the new password", "repeated", fresh),
    ],
    verb: "Change password",
    action: async ({ old, password, repeated }) => {
      if (password !== repeated) throw new Error("The new passwords differ. Type them again.");
      await send({}, "POST", "/me/password", { username: address, current_password: old, new_password: password });
      if (login?.authorization.startsWith("Basic ")) login.authorization = basic(address, password);
    },
    done: "Your password is changed.",
  });
}

/** @param {Account} account */
function addAppPassword(account) {
  const choices = Object.entries(PROTOCOLS).map(([name, label]) => checkbox(label, name, ["imap", "submission"].includes(name)));
  ask({
    title: `Add an app password for ${account.address}`,
    fields: [field("Name", "name", {}, "The device or program that will use it."), ...choices],
    verb: "Add",
    action: async (values) => {
      const protocols = Object.keys(PROTOCOLS).filter((name) => values[name]);
      if (!protocols.length) throw new Error("Tick at least one protocol.");
      const { name, password } = await call("POST", accountPath(account, "app-passwords"), { name: values.name, protocols });
      tell(`App password for ${name}`, paragraph("Enter it in the mail program now. It is not shown again."), copyable(password));
    },
  });
}

/** @param {Account} account @param {string} name */
function revokeAppPassword(account, name) {
  const text = `The program that uses it can no longer log in to ${account.address}.`;
  askToDelete("Revoke", `the app password ${name}`, text, accountPath(account, "app-passwords", name), `Revoked ${name}.`);
}

/** @param {Account} account */
async function appPasswordsCard(account) {
  /** @type {Page<AppPassword>} */
  const { items } = await get(accountPath(account, "app-passwords"));
  const list = table(
    items,
    "None. An app password lets one device log in, and can be revoked alone.",
    ({ name, protocols, created, used }) => ({
      Name: name,
      For: protocols.map(protocolName).join(", "),
      Created: day(created),
      "Last use": day(used),
      Action: mayOrOwns("support") && rowButton("Revoke", name, () => revokeAppPassword(account, name)),
    }),
  );
  return card("App passwords", mayOrOwns("provision") && button("Add app password", () => addAppPassword(account)), list);
}
