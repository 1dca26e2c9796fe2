// The history as the clients saw it up to the current step, and the checker's verdict on the whole run.

import { el } from "/dashboard/dom.js";
import { action, code, localized, panel, word } from "/dashboard/steps/parts.js";
import { hasReturned, wrongOperation } from "/dashboard/steps/scenario.js";
import { setLine, setState, verbatim } from "/dashboard/view-parts.js";

const TONES = { linearizable: "delivered", violation: "failed", undecided: "pending" };

/** An operation, with a bar for its duration: one that ends before another begins must come first in any order. */
function item(operation, run, at) {
  const { client, request, response, called, returned } = operation;
  const isDone = hasReturned(operation, at);
  const isWrong = isDone && operation === wrongOperation(run);
  // A write with an unknown outcome may still take effect at any later time.
  const isOpen = !isDone || response === "unknown";
  const percent = (steps) => `${(100 * steps) / (run.steps.length - 1)}%`;
  const bar = el("span", { "data-open": isOpen });
  Object.assign(bar.style, { marginLeft: percent(called - 1), width: percent((isOpen ? at : returned) - called + 0.6) });
  return el("li", { "data-lane": client, "data-wrong": isWrong },
    el("span", {}, verbatim("strong", {}, client), " ", code(`${request} → ${isDone ? response : "…"}`)),
    el("span", { class: "steps-duration", role: "img", "aria-label": word(isOpen ? "duration.open" : "duration", { called, returned }) }, bar),
    isWrong ? el("span", { class: "steps-problem" }, word("wrong")) : null);
}

export class Responses {
  constructor({ seek }) {
    this.list = el("ol", { class: "steps-responses", "data-testid": "steps-responses" });
    this.badge = el("span", { class: "badge", role: "status", "data-testid": "steps-verdict" });
    this.text = el("p", { class: "muted" });
    this.toCause = action("to.cause", () => seek(this.cause), { class: "small" });
    this.toWrong = action("to.wrong", () => seek(this.wrong), { class: "small danger" });
    this.root = panel("responses", [this.badge], el("div", { class: "steps-body" }, this.list, this.text, el("div", { class: "steps-row" }, this.toCause, this.toWrong))).root;
  }

  show(run, at) {
    const begun = run.operations.filter(({ called }) => called <= at);
    this.list.replaceChildren(...begun.map((operation) => item(operation, run, at)));
    this.wrong = wrongOperation(run)?.returned;
    this.cause = run.steps.findIndex(({ rule_missed }) => rule_missed);
    this.toWrong.hidden = !this.wrong;
    this.toCause.hidden = this.cause < 0;
    const isTooEarly = run.verdict.kind === "linearizable" && !begun.some((operation) => hasReturned(operation, at));
    const kind = isTooEarly ? "undecided" : run.verdict.kind;
    setState(this.badge, word(`verdict.${kind}`), TONES[kind]);
    // At the wrong response, the narration has the verdict.
    const explanation = at === run.steps.length - 1 && at !== this.wrong ? localized(run.verdict.text) : word("responses.bars");
    setLine(this.text, begun.length ? explanation : word("responses.none"));
  }
}
