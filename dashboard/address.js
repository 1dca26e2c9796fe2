// The address holds what the page shows, as `#view?name=value&…`. So a view survives a reload and can be sent to a colleague.

import "/dashboard/session.js"; // takes a log-in link out of the address first

const VIEWS = ["live", "cluster", "steps", "webhooks", "workflows"].filter((view) => document.getElementById(`${view}-view`));

/** Each view keeps its parameters while another one is shown. */
const parameters = Object.fromEntries(VIEWS.map((view) => [view, new URLSearchParams()]));
const listeners = [];
let shown = VIEWS[0];

const hashOf = (view) => `#${view}${parameters[view].size ? "?" : ""}${parameters[view]}`;

export const isShown = (view) => !document.hidden && view === shown;

/** Calls `listener` with the view's parameters: now, and whenever the user goes to an address of that view. */
export function onAddress(view, listener) {
  listeners.push({ view, listener });
  listener(parameters[view]);
}

/** Writes parameters into the address; empty ones are removed. Listeners are not called. */
export function remember(view, values) {
  const before = hashOf(view);
  for (const [name, value] of Object.entries(values)) {
    if (value) parameters[view].set(name, value);
    else parameters[view].delete(name);
  }
  if (hashOf(view) === before) return;
  if (view === shown) history.replaceState(null, "", hashOf(view));
  showViews();
}

/** Resolves after `ms`, or earlier when the user goes to another address. */
export function pause(ms) {
  return new Promise((resolve) => {
    const done = () => {
      clearTimeout(timer);
      removeEventListener("hashchange", done);
      resolve();
    };
    const timer = setTimeout(done, ms);
    addEventListener("hashchange", done);
  });
}

function showViews() {
  for (const view of VIEWS) {
    document.getElementById(`${view}-view`).hidden = view !== shown;
    const link = document.querySelector(`.views a[href^="#${view}"]`);
    link.href = hashOf(view);
    link.ariaCurrent = view === shown ? "page" : null;
  }
}

function read() {
  const [, name, query] = /^#?([^?]*)\??(.*)$/.exec(location.hash);
  shown = VIEWS.includes(name) ? name : VIEWS[0];
  // Any other name is a place in the live view, such as `#promises`. Going there changes no parameter.
  const isPlace = name !== "" && name !== shown;
  if (isPlace) history.replaceState(null, "", hashOf(shown));
  else parameters[shown] = new URLSearchParams(query);
  showViews();
  if (isPlace) document.getElementById(name)?.scrollIntoView();
  else for (const { view, listener } of listeners) if (view === shown) listener(new URLSearchParams(query));
}

addEventListener("hashchange", read);
read();
