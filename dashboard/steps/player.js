// Play, pause, step and seek, by buttons and by keys.

import { isShown } from "/dashboard/address.js";
import { button, el, setText } from "/dashboard/dom.js";
import { number } from "/dashboard/i18n.js";
import { labelled, localized, word, worded } from "/dashboard/steps/parts.js";

/** A step stays for this long, and longer by the time to read its texts. */
const STEP_MS = 600;
const CHARACTER_MS = 35;
const SPEEDS = [0.5, 1, 2, 4, 8];

export class Player {
  constructor({ seek }) {
    Object.assign(this, { seek, isPlaying: false });
    this.back = button({ class: "small", "aria-keyshortcuts": "ArrowLeft" }, () => this.stepBy(-1), worded("span", "back"));
    this.next = button({ class: "small strong", "aria-keyshortcuts": "ArrowRight" }, () => this.stepBy(1), worded("span", "next"));
    this.play = button({ class: "small" }, () => this.toggle());
    this.slider = el("input", { type: "range", min: 0, ...labelled("step") });
    this.slider.addEventListener("input", () => seek(this.slider.valueAsNumber));
    this.position = el("span", { class: "steps-position", "data-testid": "steps-position" });
    this.speed = el("select", labelled("speed"), ...SPEEDS.map((value) => el("option", { value, selected: value === 1 })));
    this.speed.addEventListener("change", () => this.schedule());
    this.root = el("div", { class: "panel steps-player", role: "group", ...labelled("player") }, this.back, this.next, this.play, this.speed, this.slider, this.position);
    document.addEventListener("keydown", (event) => this.onKey(event));
  }

  onKey(event) {
    const { key, target, altKey, ctrlKey, metaKey, shiftKey } = event;
    if (!this.root.offsetParent || altKey || ctrlKey || metaKey || shiftKey || target.matches("textarea")) return;
    if (key === "ArrowLeft") this.stepBy(-1);
    else if (key === "ArrowRight") this.stepBy(1);
    else if (key === " " && !target.matches("button, select, summary, [type=checkbox]")) this.toggle();
    else return;
    event.preventDefault();
  }

  stepBy(count) {
    this.reveal();
    this.seek(this.at + count);
  }

  /** On a phone, the controls stick to the bottom, and the diagram and its sentence need the rest of the screen. */
  reveal() {
    const stage = this.root.closest(".steps-stage");
    if (getComputedStyle(this.root).position === "sticky" && stage.getBoundingClientRect().top > 0) stage.scrollIntoView();
  }

  toggle() {
    this.reveal();
    if (this.isPlaying) this.pause();
    else this.seek(this.at === this.last ? 0 : this.at + 1, { isPlaying: true });
  }

  pause() {
    this.isPlaying = false;
    this.schedule();
  }

  schedule() {
    clearTimeout(this.timer);
    setText(this.play, word(this.isPlaying ? "pause" : "play"));
    if (!this.isPlaying) return;
    const advance = () => (isShown("steps") ? this.seek(this.at + 1, { isPlaying: true }) : this.pause());
    this.timer = setTimeout(advance, this.stepMs / Number(this.speed.value));
  }

  show({ steps }, at) {
    const last = steps.length - 1;
    Object.assign(this, { at, last, stepMs: STEP_MS + CHARACTER_MS * (localized(steps[at].text) + localized(steps[at].note)).length });
    this.isPlaying &&= at < last;
    // `disabled` would take the focus away.
    this.back.ariaDisabled = String(at === 0);
    this.next.ariaDisabled = String(at === last);
    Object.assign(this.slider, { max: last, value: at, ariaValueText: word("position", { at, last }) });
    setText(this.position, `${at} / ${last}`);
    for (const option of this.speed.options) setText(option, `${number(Number(option.value))}×`);
    this.schedule();
  }
}
