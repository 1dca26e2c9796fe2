// The light in the header. It shows the connection, and is never green while the banner reports a problem.

import { byId, setAttribute, setText } from "/dashboard/dom.js";
import { addWords, t } from "/dashboard/i18n.js";

addWords({ "link.trouble": ["problem", "problema"] });

export class Light {
  /** @param {HTMLElement} banner */
  constructor(banner) {
    Object.assign(this, { banner, link: "connecting" });
    new MutationObserver(() => this.show()).observe(banner, { childList: true, subtree: true, characterData: true });
    // The map gives up this height, so that the playback controls stay on the screen.
    new ResizeObserver(() => document.body.style.setProperty("--banner-height", `${banner.offsetHeight}px`)).observe(banner);
  }

  /** @param {"connecting"|"live"|"late"|"offline"} link */
  show(link = this.link) {
    this.link = link;
    const hasTrouble = this.banner.textContent.trim() !== "";
    const word = byId("link-state");
    setAttribute(word.parentElement, "data-state", link);
    setAttribute(word.parentElement, "data-trouble", hasTrouble);
    setAttribute(word.parentElement, "data-severity", this.banner.dataset.severity ?? "");
    setText(word, t(link === "live" && hasTrouble ? "link.trouble" : `link.${link}`));
  }
}
