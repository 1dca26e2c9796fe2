// When a drone last reported, and what is wrong with it, for the fleet's table and the drone's card.

import { setText } from "/dashboard/dom.js";
import { age, clock } from "/dashboard/format.js";
import { addWords, t } from "/dashboard/i18n.js";

addWords({
  reported: ["Reported", "Segnale"],
  "reported.last": ["Last report", "Ultimo segnale"],
  "reported.ago": ["{age} ago", "{age} fa"],
  "reported.unknown": ["not known", "non noto"],
  "reported.invalid": ["Invalid telemetry", "Telemetria non valida"],
});

const ago = (at, now) => t("reported.ago", { age: age(now - at) });

/** @type {import("/dashboard/table.js").Column} */
export const REPORTED_COLUMN = {
  name: "reported",
  look: "num",
  value: ({ reported_at: at }) => -(at ?? 0),
  show: (node, { reported_at: at }, now) => setText(node, at ? ago(at, now) : "–"),
};

/** Facts for a drone's card. Frames of the past have no times of reports. */
export function reportFacts({ reported_at: at, telemetry_error: error }, scene) {
  return [
    scene.isLive && [t("reported.last"), at ? `${ago(at, scene.now())} · ${clock(at)}` : t("reported.unknown")],
    error && [t("reported.invalid"), String(error)],
  ].filter(Boolean);
}
