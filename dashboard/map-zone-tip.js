// The names of the no-fly zones at the place that the user points at.

import { el } from "/dashboard/dom.js";
import { addWords, t } from "/dashboard/i18n.js";
import { stateWords } from "/dashboard/validity.js";

addWords({
  "tip.unnamed": ["No-fly zone {id}", "Divieto di volo {id}"],
  "tip.more": ["and {count} more", "e altre {count}"],
});

const NAMES_MAX = 4;
const GAP_PX = 14; // from the pointer

const within = (value, max) => Math.max(0, Math.min(max, value));

export class ZoneTip {
  /** @param {HTMLElement} box holds the map @param {import("/dashboard/camera.js").Camera} camera @param {() => void} onChange */
  constructor(box, camera, onChange) {
    Object.assign(this, { box, camera, onChange, zones: [] });
    this.root = box.appendChild(el("div", { class: "map-tip", "data-testid": "zone-tip", role: "status" }));
    document.addEventListener("keydown", ({ key }) => key === "Escape" && this.hide());
  }

  /** @param {import("/dashboard/city.js").NoFlyZone[]} zones those at (x, y), in the camera's pixels */
  show(zones, x, y) {
    const { root, box, camera } = this;
    if (zones.length !== this.zones.length || zones.some((zone, index) => zone !== this.zones[index])) this.fill(zones);
    if (!zones.length) return;
    this.version = camera.version;
    const unit = box.clientWidth / camera.width;
    const above = (y - GAP_PX) * unit - root.offsetHeight;
    root.style.left = `${within(x * unit - root.offsetWidth / 2, box.clientWidth - root.offsetWidth)}px`;
    root.style.top = `${within(above < 0 ? (y + GAP_PX) * unit : above, box.clientHeight - root.offsetHeight)}px`;
  }

  fill(zones) {
    const line = ({ id, name, state }) => el("p", {}, el("b", { lang: name && "und" }, name || t("tip.unnamed", { id })), " · ", stateWords(state));
    this.root.replaceChildren(...zones.slice(0, NAMES_MAX).map(line));
    if (zones.length > NAMES_MAX) this.root.append(el("p", {}, t("tip.more", { count: zones.length - NAMES_MAX })));
    this.zones = zones;
    this.onChange();
  }

  /** Names the next one of these zones that is in view. */
  step(zones) {
    const { camera } = this;
    const visible = zones.filter(({ shape }) => shape.isInView(camera));
    const next = visible[(visible.indexOf(this.zones[0]) + 1) % visible.length];
    if (!next) return;
    const { left, right, top } = next.shape.box(camera);
    this.show([next], (left + right) / 2, top);
  }

  hide() {
    if (this.zones.length) this.fill([]);
  }

  /** After the view has moved, the names would point at another place. */
  hideIfMoved() {
    if (this.version !== this.camera.version) this.hide();
  }
}
