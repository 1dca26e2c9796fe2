// The choice of a lesson or challenge, and the switches that take a rule out.

import { button, el, setText } from "/dashboard/dom.js";
import { notice } from "/dashboard/notice.js";
import { action, code, labelled, localized, panel, word, worded } from "/dashboard/steps/parts.js";
import { setLine } from "/dashboard/view-parts.js";

/** Browsers offer the clipboard only with HTTPS or on localhost. */
async function copyLink() {
  try {
    await navigator.clipboard.writeText(location.href);
    notice(() => word("copied"));
  } catch {
    prompt(word("copy"), location.href);
  }
}

/** A switch that is on while its rule is in place. */
class RuleSwitch {
  constructor(rule, removeRule) {
    this.rule = rule;
    this.input = el("input", { type: "checkbox", role: "switch" });
    this.input.addEventListener("change", () => removeRule(this.input.checked ? null : rule));
    this.text = el("span");
    this.root = el("label", { class: "steps-switch" }, this.input, this.text);
  }

  show(run) {
    this.input.checked = run?.without !== this.rule.name;
    this.input.disabled = Boolean(run?.challenge);
    setText(this.text, localized(this.rule.title));
  }
}

const switchesFor = (rules, removeRule) => rules.filter(({ lesson }) => lesson).map((rule) => new RuleSwitch(rule, removeRule));

/** The lesson's title and purpose, and the switch of its own rule. */
export class Lessons {
  /** The last run of each challenge, so that a look at a lesson loses no moves. */
  attempts = new Map();

  constructor({ lessons, challenges, rules, intro }, { open, removeRule }) {
    const resume = (scenario) => {
      const attempt = this.attempts.get(scenario.challenge);
      return attempt ? open(attempt.scenario, () => attempt.steps.length - 1) : open(scenario);
    };
    this.intro = intro;
    this.groups = Object.entries({ lessons, challenges }).map(([key, entries]) => ({ key, entries, root: el("optgroup", {}, ...entries.map(({ name }) => el("option", { value: name }))) }));
    this.own = el("option", { value: "", disabled: true });
    this.select = el("select", labelled("lesson"), ...this.groups.map(({ root }) => root), this.own);
    const scenarios = [...lessons.map(({ name }) => ({ lesson: name })), ...challenges.map(({ name }) => ({ challenge: name }))];
    this.select.addEventListener("change", () => resume(scenarios[this.select.selectedIndex]));
    this.next = button({ class: "small" }, () => resume(this.following));
    const toChallenges = action("challenges", () => resume(scenarios[lessons.length]), { class: "small" });
    this.scenarios = scenarios;
    this.about = el("p", { "data-testid": "steps-about" });
    this.switches = switchesFor(rules, removeRule);
    this.invitation = el("span", { class: "muted" });
    this.experiment = el("div", { class: "steps-experiment", "data-testid": "steps-experiment" }, ...this.switches.map(({ root }) => root), this.invitation);
    this.introText = el("p");
    const guide = el("details", { class: "steps-guide" }, worded("summary", "guide"), el("div", {}, this.introText, worded("p", "guide.diagram")));
    const choice = el("div", { class: "steps-row" }, this.select, this.next, toChallenges, action("copy", copyLink, { class: "small" }));
    this.root = el("section", { class: "panel steps-lesson", ...labelled("lessons") }, el("div", {}, choice, this.about), this.experiment, guide);
  }

  get following() {
    return this.scenarios[this.select.selectedIndex + 1] ?? this.scenarios[0];
  }

  /** `run` is null if the address names nothing that can run. */
  show(run) {
    if (run?.challenge) this.attempts.set(run.challenge.name, run);
    const name = run?.scenario.lesson ?? run?.scenario.challenge ?? "";
    for (const { key, entries, root } of this.groups) {
      root.label = word(key);
      for (const [index, { title }] of entries.entries()) setText(root.children[index], word(`${key}.entry`, { number: index + 1, title: localized(title) }));
    }
    setText(this.own, (!name && localized(run?.title)) || word("lesson.own"));
    this.own.hidden = name !== "";
    this.select.value = name;
    setText(this.next, word(this.following.lesson ? "lesson.next" : "challenge.next"));
    setLine(this.about, localized(run?.about));
    setText(this.introText, localized(this.intro));
    for (const control of this.switches) {
      control.show(run);
      control.root.hidden = control.rule.lesson !== name && control.input.checked;
    }
    this.experiment.hidden = this.switches.every(({ root }) => root.hidden);
    setText(this.invitation, word(run?.challenge ? "switch.fixed" : run?.without ? "switch.off" : "switch.on"));
  }
}

/** All rules that have a switch. */
export class Rules {
  constructor({ rules }, { removeRule }) {
    this.rows = switchesFor(rules, removeRule).map((control) => ({ control, why: el("p") }));
    const items = this.rows.map(({ control, why }) => el("li", {}, control.root, why, code(control.rule.file)));
    const list = el("ul", { class: "steps-rules", "data-testid": "steps-rules" }, ...items);
    this.root = panel("switches", [], el("div", { class: "steps-body" }, worded("p", "switches.about", { class: "muted" }), list)).root;
  }

  show(run) {
    for (const { control, why } of this.rows) {
      control.show(run);
      setText(why, localized(control.rule.why));
    }
  }
}
