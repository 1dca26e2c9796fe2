// What the views of the services behind lb have in common: they are loaded when first shown, and refreshed only while visible.

import { isShown, pause } from "/dashboard/address.js";
import { byId, el } from "/dashboard/dom.js";
import { clock } from "/dashboard/format.js";
import { addWords, translate } from "/dashboard/i18n.js";

addWords({
  "view.unloaded": ["This view could not be loaded. Reload the page.", "Impossibile caricare questa vista. Ricarica la pagina."],
});

const PERIOD_MS = 2000;

export const timeOf = (text) => clock(Date.parse(text) / 1000);

function loadStyles(href) {
  const styles = el("link", { rel: "stylesheet", href });
  document.head.append(styles);
  return new Promise((resolve, reject) => {
    styles.addEventListener("load", resolve);
    styles.addEventListener("error", reject);
  });
}

/** Loaded once, so that it stays before the styles that override it. */
let sharedStyles = null;

/** The view's module, once it is on the page; null if a file is missing. Browsers do not retry a failed import. */
async function load(name, script, styles) {
  try {
    sharedStyles ??= loadStyles("/dashboard/view-parts.css");
    const [view] = await Promise.all([import(script), sharedStyles, loadStyles(styles)]);
    view.mount(byId(`${name}-view`));
    return view;
  } catch (error) {
    console.error(error);
    byId(`${name}-error`).dataset.i18n = "view.unloaded";
    translate(byId(`${name}-view`));
    return null;
  }
}

/** Refreshes a view every two seconds while it is visible, and at once when it becomes so. `script` exports `mount` and `refresh`. */
export async function runView(name, script, styles) {
  let loading = null;
  for (;;) {
    if (isShown(name)) {
      loading ??= load(name, script, styles);
      await (await loading)?.refresh();
    }
    await pause(PERIOD_MS);
  }
}
