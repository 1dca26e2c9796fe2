// A challenge's conditions, each marked as met or not, and the file that a student hands in.

import { el, setText } from "/dashboard/dom.js";
import { action, code, localized, panel, word, worded } from "/dashboard/steps/parts.js";
import { setState } from "/dashboard/view-parts.js";

function save({ challenge, script }) {
  el("a", { href: `data:text/plain;charset=utf-8,${encodeURIComponent(`${script.trimEnd()}\n`)}`, download: `${challenge.name}.txt` }).click();
}

function item({ met, text }) {
  const mark = el("strong", { role: "img", "aria-label": word(met ? "condition.met" : "condition.unmet") }, met ? "✓" : "✗");
  return el("li", { "data-met": met }, mark, localized(text));
}

export class Challenge {
  constructor({ runDraft }) {
    this.badge = el("span", { class: "badge", role: "status", "data-testid": "steps-solved" });
    this.list = el("ul", { class: "steps-conditions", "data-testid": "steps-conditions" });
    this.allowed = code();
    const body = el("div", { class: "steps-body" }, this.list, el("p", { class: "muted" }, worded("span", "challenge.allowed"), " ", this.allowed));
    this.root = panel("challenge", [this.badge, action("challenge.save", async () => (await runDraft()) && this.run.challenge && save(this.run), { class: "small" })], body).root;
    this.root.classList.add("steps-challenge");
  }

  show(run) {
    this.run = run;
    this.root.hidden = !run.challenge;
    if (!run.challenge) return;
    const { solved, conditions, allowed } = run.challenge;
    setState(this.badge, word(solved ? "challenge.solved" : "challenge.unsolved"), solved ? "delivered" : "pending");
    this.list.replaceChildren(...conditions.map(item));
    setText(this.allowed, allowed.join(", "));
  }
}
