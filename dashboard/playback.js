// The slider and the buttons that play the last 15 minutes. The moment is part of the address.

import { onAddress, remember } from "/dashboard/address.js";
import { button, el, setAttribute, setText } from "/dashboard/dom.js";
import { clock, minutes } from "/dashboard/format.js";
import { addWords, t } from "/dashboard/i18n.js";
import { notice } from "/dashboard/notice.js";
import { Past } from "/dashboard/past.js";
import { Recording } from "/dashboard/recording.js";
import { causeOf } from "/dashboard/request.js";

addWords({
  "playback": ["Playback of the last 15 minutes", "Riproduzione degli ultimi 15 minuti"],
  "playback.live": ["Live", "Dal vivo"],
  "playback.now": ["now", "ora"],
  "playback.play": ["Play", "Riproduci"],
  "playback.pause": ["Pause", "Pausa"],
  "playback.ago": ["{time} ago", "{time} fa"],
  "playback.speed": ["Speed", "Velocità"],
  "playback.badge": ["Playback · {time}", "Riproduzione · {time}"],
  "playback.begins": ["The recording begins at {time}.", "La registrazione inizia alle {time}."],
  "playback.failed": ["The recording cannot be read: {why}", "La registrazione non si può leggere: {why}"],
});

const LENGTH_SEC = 900;
const REWIND_SEC = 60; // where "Play" begins in the present
const SPEEDS = [1, 4, 16];

export class Playback {
  /** @param {HTMLElement} root @param {HTMLElement} badge @param {import("/dashboard/store.js").Store} store
   *  @param {(scene: object) => void} onScene gets the past, or the store for the present */
  constructor(root, badge, store, onScene) {
    Object.assign(this, { badge, store, onScene, past: null, plays: false, speed: 0 });
    this.slider = el("input", { id: "playback-slider", type: "range", max: LENGTH_SEC, value: LENGTH_SEC, "data-i18n-label": "playback" });
    this.slider.addEventListener("input", () => this.rewind(LENGTH_SEC - Number(this.slider.value)));
    this.label = el("span", { class: "moment" });
    this.playButton = button({ class: "small icon" }, () => this.toggle());
    this.speedButton = button({ class: "small" }, () => {
      this.speed = (this.speed + 1) % SPEEDS.length;
      this.show();
    });
    this.liveButton = button({ class: "small", "data-testid": "playback-live", "data-i18n": "playback.live" }, () => this.goTo(null));
    root.append(this.playButton, this.slider, this.label, this.speedButton, this.liveButton);
    onAddress("live", (address) => {
      const at = Number(address.get("at"));
      this.goTo(Number.isFinite(at) && at > 0 ? at : null);
    });
  }

  rewind(seconds) {
    this.goTo(seconds > 0 ? Math.floor(this.store.now()) - seconds : null);
  }

  /** @param {number|null} at Unix seconds; null for the present */
  goTo(at) {
    this.past = at === null ? null : Object.assign(this.past ?? new Past(new Recording(this.store)), { at });
    this.plays &&= at !== null;
    this.onScene(this.past ?? this.store);
    this.show();
  }

  toggle() {
    // A pause falls on a whole second, which is what the address holds.
    this.plays = !this.plays;
    if (this.past) this.goTo(Math.floor(this.past.at));
    else this.rewind(REWIND_SEC);
  }

  /** Advances by the elapsed time. */
  frame(passedSec) {
    const { past, store } = this;
    if (!past || !store.whole) return;
    if (this.plays && past.whole) past.at += passedSec * SPEEDS[this.speed];
    if (past.at >= store.now()) this.goTo(null);
    else if (past.recording.isDue(past.at, this.plays)) this.load(past);
  }

  async load(past) {
    const asked = past.at;
    try {
      await past.recording.load(asked);
      const begins = past.recording.frames[0]?.at;
      if (!(begins > asked && begins > past.at)) return;
      past.at = begins;
      notice(() => t("playback.begins", { time: clock(begins) }));
    } catch (error) {
      notice(() => t("playback.failed", { why: causeOf(error) }));
    }
  }

  /** Called a few times a second. Browsers allow no more changes of the address than that. */
  tick() {
    if (this.past?.whole) this.past.recording.loadOrders(this.past.at);
    remember("live", { at: this.past && Math.floor(this.past.at) });
    this.show();
  }

  show() {
    const { past, plays } = this;
    const ago = past ? Math.max(0, Math.floor(this.store.now() - past.at)) : 0;
    const text = past ? t("playback.ago", { time: minutes(ago) }) : t("playback.now");
    this.slider.value = String(LENGTH_SEC - ago);
    setAttribute(this.slider, "aria-valuetext", text);
    setText(this.label, text);
    setText(this.playButton, plays ? "❚❚" : "▶");
    setAttribute(this.playButton, "aria-label", t(plays ? "playback.pause" : "playback.play"));
    setText(this.speedButton, `${SPEEDS[this.speed]}×`);
    setAttribute(this.speedButton, "aria-label", `${t("playback.speed")} ${SPEEDS[this.speed]}×`);
    setAttribute(this.liveButton, "aria-pressed", !past);
    this.badge.hidden = !past;
    setText(this.badge, past ? t("playback.badge", { time: clock(past.at) }) : "");
  }
}
