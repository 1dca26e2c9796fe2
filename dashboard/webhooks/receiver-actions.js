// What an operator does to a receiver, except editing it.

import { el, setText } from "/dashboard/dom.js";
import { notice } from "/dashboard/notice.js";
import { serverTime } from "/dashboard/request.js";
import { send } from "/dashboard/view-api.js";
import { openDialog, openForm } from "/dashboard/webhooks/dialog.js";
import { action, word, worded } from "/dashboard/webhooks/parts.js";

/** The period that a replay offers. */
const REPLAYED_DAYS = 30;
/** The distributor's limit for one replay. */
const REPLAY_MAX = 1000;

export const pathOf = (receiver) => `/destinations/${receiver.destination_id}`;

const setStatus = (receiver, status) => send("PATCH", pathOf(receiver), { status });

export async function switchOn(receiver) {
  await setStatus(receiver, "active");
  notice(() => word("on.done", receiver));
}

export function switchOff(receiver) {
  openForm({
    title: word("off.title", receiver),
    fields: [{ path: "status", words: "off", options: ["inactive", "maintenance", "deprecated"] }],
    yes: "off",
    isDangerous: true,
    submit: ({ status }) => setStatus(receiver, status),
    done: ({ name, status }) => word("off.done", { name, status: word(`is.${status}`) }),
  });
}

/** Messages to a receiver that is switched off would fail again at once, so it is switched on first. */
export function replay(receiver) {
  const isOff = receiver.status === "inactive";
  openForm({
    title: word("replay.title", receiver),
    text: `${word("replay.text")} ${isOff ? word("replay.off") : ""}`,
    fields: [
      { path: "from", kind: "time", required: true },
      { path: "to", kind: "time", words: "replayTo" },
    ],
    values: { from: (serverTime() - REPLAYED_DAYS * 86_400) * 1000 },
    yes: isOff ? "replay.on" : "replay",
    async submit(period) {
      if (isOff) await setStatus(receiver, "active");
      return send("POST", `${pathOf(receiver)}/replay`, period);
    },
    done: ({ replayed }) => word(replayed === 0 ? "replay.none" : replayed < REPLAY_MAX ? "replay.done" : "replay.most", { count: replayed }),
  });
}

/** Shows a signing secret. The page keeps it nowhere else. */
export function showSecret({ name, secret }) {
  const text = el("code", { class: "hook-secret", "data-testid": "secret" }, secret);
  const status = el("p", { role: "status" });
  async function copy() {
    getSelection().selectAllChildren(text);
    try {
      await navigator.clipboard.writeText(secret);
      setText(status, word("secret.copied"));
    } catch {
      setText(status, word("secret.selected"));
    }
  }
  const buttons = [action("secret.copy", copy, { class: "small strong" }), action("close", () => dialog.close(), { class: "small" })];
  const dialog = openDialog(word("secret.title", { name }), worded("p", "secret.text"), text, status, el("div", { class: "actions" }, ...buttons));
}

export function rotate(receiver) {
  openForm({
    title: word("rotate.title", receiver),
    fields: [{ path: "old_secret_valid_sec", kind: "integer", options: ["86400", "3600", "0"] }, { path: "secret", kind: "password" }],
    yes: "rotate",
    submit: (rotation) => send("POST", `${pathOf(receiver)}/rotate-secret`, rotation),
    done: () => word("rotate.done", receiver),
    next: showSecret,
  });
}

export function remove(receiver) {
  openForm({
    title: word("delete.title", receiver),
    text: word("delete.receiver", { count: receiver.delivery_health.backlog }),
    yes: "delete",
    isDangerous: true,
    submit: () => send("DELETE", pathOf(receiver)),
    done: () => word("deleted", receiver),
  });
}
