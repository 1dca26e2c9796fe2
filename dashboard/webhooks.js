// Loads the Webhooks view when it is first shown, and refreshes it while it is visible. The other views do not wait for its files.

import { whileShown } from "/dashboard/api.js";
import { byId, el } from "/dashboard/dom.js";
import { addWords, translate } from "/dashboard/i18n.js";

addWords({
  "webhooks.unloaded": ["This view could not be loaded. Reload the page.", "Impossibile caricare questa vista. Ricarica la pagina."],
});

/** The view's module, once it is on the page; null if a file is missing. Browsers do not retry a failed import. */
async function load() {
  const styles = el("link", { rel: "stylesheet", href: "/dashboard/webhooks-view.css" });
  const styled = new Promise((resolve, reject) => {
    styles.addEventListener("load", resolve);
    styles.addEventListener("error", reject);
  });
  document.head.append(styles);
  try {
    const [view] = await Promise.all([import("/dashboard/webhooks-view.js"), styled]);
    view.mount(byId("webhooks-view"));
    return view;
  } catch (error) {
    console.error(error);
    byId("webhooks-error").dataset.i18n = "webhooks.unloaded";
    translate(byId("webhooks-view"));
    return null;
  }
}

let loading = null;

whileShown("webhooks", async () => {
  loading ??= load();
  await (await loading)?.refresh();
});
