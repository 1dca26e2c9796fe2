// A short message at the top of the page, which goes away by itself.

import { byId } from "/dashboard/dom.js";
import { onLanguage } from "/dashboard/i18n.js";

const SHOWN_MS = 6000;

const place = byId("notice");
let words = () => "";
let timer = 0;

/** @param {() => string} say gives the text in the current language */
export function notice(say) {
  words = say;
  place.textContent = say();
  place.hidden = false;
  clearTimeout(timer);
  timer = setTimeout(() => { place.hidden = true; }, SHOWN_MS);
}

onLanguage(() => { place.textContent = words(); });
