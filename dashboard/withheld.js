// How the table, the card and the map show a drone that is out of service or recalled.

import { clock } from "/dashboard/format.js";
import { addWords, statusName, t } from "/dashboard/i18n.js";

addWords({
  "withheld.out": ["out of service", "fuori servizio"],
  "withheld.recalled": ["recalled", "richiamato"],
  "withheld.outSince": ["Out of service since", "Fuori servizio dalle"],
  "withheld.fleetSince": ["Fleet stopped since", "Flotta ferma dalle"],
  "withheld.recalledAt": ["Called back at", "Richiamato alle"],
});

/** These statuses still matter beside the mark. */
const SHOWN_TOO = new Set(["busy", "lost"]);

export const isOutByItself = ({ out_of_service: mark }) => Boolean(mark) && !mark.fleet;

/** The drone's status, or its `trouble` in words, and whether an operator withholds it. */
export function droneStatus({ status, out_of_service: mark, recall }, trouble) {
  const words = trouble ?? statusName(status);
  if (!mark && !recall) return words;
  const withheld = t(recall ? "withheld.recalled" : "withheld.out");
  return trouble || SHOWN_TOO.has(status) ? `${words} · ${withheld}` : withheld;
}

/** The facts for its card. */
export function withheldFacts({ out_of_service: mark, recall }) {
  return [
    mark && [t(mark.fleet ? "withheld.fleetSince" : "withheld.outSince"), clock(mark.since)],
    mark?.reason && [t("detail.reason"), String(mark.reason)],
    recall && [t("withheld.recalledAt"), clock(recall.since)],
  ].filter(Boolean);
}

/** Draws a prohibition sign over each of these drones that is out of service. */
export function drawOutOfService(context, { colour }, entries, radius) {
  const reach = radius * Math.SQRT1_2;
  context.strokeStyle = colour.failed;
  context.lineWidth = 2;
  context.beginPath();
  for (const { drone, x, y } of entries) {
    if (!drone?.out_of_service) continue;
    context.moveTo(x + radius, y);
    context.arc(x, y, radius, 0, 2 * Math.PI);
    context.moveTo(x - reach, y - reach);
    context.lineTo(x + reach, y + reach);
  }
  context.stroke();
}
