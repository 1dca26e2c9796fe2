// The current step in words: the lesson's note, the step's sentence, and the rule with its place in the code.

import { el, setText } from "/dashboard/dom.js";
import { code, labelled, localized, word } from "/dashboard/steps/parts.js";
import { wrongOperation } from "/dashboard/steps/scenario.js";
import { setLine } from "/dashboard/view-parts.js";

/** A note holds until the next one, or until the user leaves the script. */
function noteAt({ scenario, steps, challenge }, at) {
  if (challenge && at >= challenge.start_step && !steps[at].note) return word(challenge.solved ? "challenge.done" : "challenge.play");
  if (scenario.moves && at > scenario.from) return word("left", { step: scenario.from });
  return localized(steps.slice(0, at + 1).findLast(({ note }) => note)?.note);
}

export class Narration {
  constructor({ rules, intro }) {
    Object.assign(this, { rules, intro });
    this.note = el("p", { class: "steps-note", "data-testid": "steps-note" });
    this.sentence = el("p", { class: "steps-sentence", "data-testid": "steps-sentence" });
    this.wrong = el("p", { class: "steps-problem" });
    [this.title, this.why, this.source] = [el("strong"), el("span"), code()];
    this.rule = el("p", { class: "steps-rule", "data-testid": "steps-rule" }, this.title, " ", this.why, " ", this.source);
    const announced = el("div", { "aria-live": "polite" }, this.note, this.sentence, this.wrong);
    this.root = el("section", { class: "panel steps-narration", ...labelled("narration") }, announced, this.rule);
  }

  show(run, at) {
    const step = run.steps[at];
    setLine(this.note, noteAt(run, at) || (at === 0 && localized(this.intro)));
    this.note.toggleAttribute("data-new", step.note !== null);
    setText(this.sentence, localized(step.text));
    setLine(this.wrong, wrongOperation(run)?.returned === at && localized(run.verdict.text));
    const rule = this.rules.find(({ name }) => name === step.rule);
    this.rule.hidden = !rule;
    this.rule.toggleAttribute("data-missed", step.rule_missed);
    setText(this.title, word(step.rule_missed ? "rule.missed" : "rule", { title: localized(rule?.title) }));
    setText(this.why, localized(rule?.why));
    setText(this.source, rule ? `${rule.file} · ${rule.function}` : "");
  }
}
