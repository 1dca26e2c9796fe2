// Keeps the control under the pointer in its place while a live update changes what lies above it.

import { byId } from "/dashboard/dom.js";
import { newestOnly } from "/dashboard/view-api.js";

const view = byId("workflows-view");

/** Space that was added where the page could not scroll far enough, in pixels. */
const slack = { top: 0, bottom: 0 };

function setSlack(top, bottom) {
  Object.assign(slack, { top, bottom });
  view.style.marginTop = `${top}px`;
  view.style.marginBottom = `${bottom}px`;
}

export const removeSlack = () => setSlack(0, 0);

const pointedAt = () => view.querySelector(":is(button, a, summary, select, input):hover");

/** Scrolls until `control` is at `top` in the window again. */
function putBack(control, top) {
  const moved = () => Math.round(control.getBoundingClientRect().top - top);
  if (moved()) scrollBy(0, moved());
  if (moved() < 0) setSlack(slack.top - moved(), slack.bottom);
  if (moved() > 0) {
    setSlack(slack.top, slack.bottom + moved() + innerHeight);
    scrollBy(0, moved());
  }
}

/** Runs `update`, and scrolls by as much as that has moved the control. */
export function steadily(update) {
  const control = pointedAt();
  const top = control?.getBoundingClientRect().top;
  update();
  if (control?.checkVisibility()) putBack(control, top);
  else removeSlack();
}

// The outage banner lies above the view, and comes and goes by itself.
const banner = byId("trouble");
const bannerSpace = () => banner.offsetHeight && banner.getBoundingClientRect().bottom - banner.previousElementSibling.getBoundingClientRect().bottom;
let knownSpace = bannerSpace();
function followBanner() {
  const [control, grown] = [pointedAt(), bannerSpace() - knownSpace];
  knownSpace += grown;
  if (control) putBack(control, control.getBoundingClientRect().top - grown);
}
// A ResizeObserver alone is too late: if anything measures the page first, the next frame begins by taking `:hover` from the moved control.
new MutationObserver(followBanner).observe(banner, { childList: true, characterData: true, subtree: true });
new ResizeObserver(followBanner).observe(banner);

/** A function that reads, and shows the newest response steadily. */
export const live = (read, show) => newestOnly(read, (response) => steadily(() => show(response)));
