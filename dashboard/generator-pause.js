// A note on the map while the order generator pauses. The last order of a wave says when the next wave begins.

import { setText } from "/dashboard/dom.js";
import { age } from "/dashboard/format.js";
import { addWords, t } from "/dashboard/i18n.js";

addWords({
  "generator.pause": [
    "The order generator pauses. Next wave in {time}",
    "Il generatore di ordini è in pausa. Prossima ondata tra {time}",
  ],
});

export class GeneratorPause {
  /** @param {HTMLElement} root */
  constructor(root) {
    this.root = root;
    this.last = null;
  }

  note(order) {
    if (Number.isFinite(order.next_wave_at) && !(this.last?.timestamp > order.timestamp)) this.last = order;
  }

  show(scene) {
    const seconds = scene.isLive && this.last ? this.last.next_wave_at - scene.now() : 0;
    this.root.hidden = !(seconds > 0);
    setText(this.root, this.root.hidden ? "" : t("generator.pause", { time: age(seconds) }));
  }
}
