// Follows GET /zones, and shows the city's name in the header and the tab.

import { City } from "/dashboard/city.js";
import { byId, setAttribute, setText } from "/dashboard/dom.js";
import { onLanguage } from "/dashboard/i18n.js";
import "/dashboard/session.js"; // the first request needs the log-in
import { setTabCity } from "/dashboard/tab-title.js";

const CHECK_EVERY_MS = 5000; // for pages without the stream; the entity tag makes it cheap
const RETRY_MS = 2000;
const TIMEOUT_MS = 30_000; // a national file has megabytes

let city = null;
let version = null; // the entity tag, or else the text
let marker = null;
let timer = 0;
let isReading = false;

/** The newest city that is known; null until the first response. @returns {City|null} */
export const currentCity = () => city;

/** Takes `city` of the stream's `cluster` event, which changes with the city. */
export function noteCityMarker(newest) {
  // During a read the marker is left for the next event, because that read may still return the former city.
  if (newest === undefined || newest === marker || isReading) return;
  marker = newest;
  follow();
}

function showName() {
  setText(byId("city-name"), city?.name ?? "");
  setAttribute(byId("city-name"), "lang", city?.ownName ? "und" : "");
  setAttribute(document.body, "data-sketch", Boolean(city?.isRome));
  setTabCity(city?.ownName);
}

async function read() {
  const response = await fetch("/zones", { cache: "no-cache", signal: AbortSignal.timeout(TIMEOUT_MS) });
  if (!response.ok) throw new Error(`GET /zones: status ${response.status}`);
  const text = await response.text();
  const newest = response.headers.get("ETag") ?? text;
  if (newest === version) return;
  city = new City(JSON.parse(text));
  version = newest;
  showName();
}

async function follow() {
  clearTimeout(timer);
  isReading = true;
  // The page reports an outage elsewhere. The last city stays meanwhile.
  const waitMs = await read().then(() => CHECK_EVERY_MS, () => RETRY_MS);
  isReading = false;
  timer = setTimeout(follow, waitMs);
}

onLanguage(showName);
follow();
