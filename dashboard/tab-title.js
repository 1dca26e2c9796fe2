// The title of the tab: what matters now, and the city.

const PRODUCT = document.title;
let headline = null;
let city = null;

function show() {
  const title = (headline ? [headline, city] : [city, PRODUCT]).filter(Boolean).join(" · ");
  if (document.title !== title) document.title = title;
}

/** @param {string|null} text null when there is nothing to report */
export function setTabTitle(text) {
  headline = text;
  show();
}

/** @param {string|undefined} name */
export function setTabCity(name) {
  city = name;
  show();
}
