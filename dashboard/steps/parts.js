// The elements that the files of the Protocol view share.

import { language } from "/dashboard/i18n.js";
import { partsOf, verbatim } from "/dashboard/view-parts.js";

export const { addViewWords, word, worded, action, panel } = partsOf("steps");

/** A text that the gateway sent in both languages, in that of the page. */
export const localized = (text) => text?.[language()] ?? "";

export const code = (...children) => verbatim("code", {}, ...children);

/** The attributes of an accessible name that follows the language. */
export const labelled = (key) => ({ "aria-label": word(key), "data-i18n-label": `steps.${key}` });
