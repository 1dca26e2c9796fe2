// What the views of the services behind lb have in common: calls, buttons that make calls, and looking only while visible.

import { isShown, pause } from "/dashboard/address.js";
import { el, setText } from "/dashboard/dom.js";
import { clock } from "/dashboard/format.js";
import { onLanguage } from "/dashboard/i18n.js";
import { request } from "/dashboard/request.js";

const PERIOD_MS = 2000;

/// A GET, or a POST if there is a body.
export const call = (path, body) => request(`/api/v1${path}`, { body });

export const timeOf = (text) => clock(Date.parse(text) / 1000);

/// Buttons that call a service and say what came of it in `note`, in the language of the page.
export function buttons(note) {
  let said = () => "";
  const say = (words) => {
    said = words;
    setText(note, said());
  };
  onLanguage(() => say(said));
  /// `act` makes the call and returns the words.
  return (attributes, text, act) => {
    const root = el("button", { type: "button", ...attributes }, text);
    root.addEventListener("click", async () => {
      root.disabled = true;
      try {
        say(await act());
      } catch (error) {
        say(() => error.message);
      }
      root.disabled = false;
    });
    return root;
  };
}

/// Calls `look` every two seconds while the view is visible, and at once when it becomes so.
export async function whileShown(view, look) {
  for (;;) {
    if (isShown(view)) await look();
    await pause(PERIOD_MS);
  }
}
