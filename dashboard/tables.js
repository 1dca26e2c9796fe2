// The columns of the two tables: orders and fleet.

import { setAttribute, setBadge, setText } from "/dashboard/dom.js";
import { droneBadge, orderOf, troubleOf, urgency } from "/dashboard/drone-trouble.js";
import { age, amount, shortId, weight, zone } from "/dashboard/format.js";
import { statusName, t, typeName } from "/dashboard/i18n.js";
import { REPORTED_COLUMN } from "/dashboard/last-report.js";
import { DRONE_STATUSES, ORDER_STATUSES } from "/dashboard/store.js";

const LOW_PCT = 30;
const HIGH_PCT = 60;

const shortZone = (name) => (name ? String(name).replace("zone ", "z") : t("outside"));
const isoTime = (seconds) => (Number.isFinite(seconds) ? new Date(seconds * 1000).toJSON() : null);
/** Puts short names first, so that `drone-2` is sorted before `drone-10`. A collator is too slow for thousands of them. */
const byLength = (name) => String.fromCharCode(name.length) + name;

const textColumn = (name, text, more = {}) => ({ name, value: text, show: (node, record, now) => setText(node, text(record, now)), ...more });
const statusColumn = { name: "status", look: "badge", value: ({ status }) => statusName(status), show: (node, { status }) => setBadge(node, status) };

function idColumn(name, look, text, value) {
  const show = (node, { id }) => {
    setText(node, text(id));
    setAttribute(node, "title", id);
    setAttribute(node, "aria-label", t(`show.${name}`, { id }));
  };
  return { name, look, value: ({ id }) => value(id), show };
}

function showDroneStatus(node, drone) {
  const { status, words } = droneBadge(drone);
  setBadge(node, status, words);
}

// Not a <meter>: dozens of them cost more to paint than the rest of the page, because each has boxes and clips inside.
function showBattery(node, { battery }) {
  const text = amount(battery, " %");
  if (node.textContent === text) return;
  node.textContent = text;
  node.dataset.level = battery <= LOW_PCT ? "low" : battery < HIGH_PCT ? "middle" : "high";
  node.style.setProperty("--full", `${Math.round(battery)}%`);
}

/** @type {import("/dashboard/table.js").Kind} */
export const ORDERS = {
  name: "orders",
  testId: "order-row",
  statuses: ORDER_STATUSES,
  sort: "age",
  columns: [
    { ...idColumn("order", "pick code", shortId, shortId), note: (order) => order.reference, noteLanguage: "und" },
    statusColumn,
    textColumn("weight", (order) => weight(order.weight), { look: "num", value: (order) => order.weight }),
    textColumn("route", (order) => `${shortZone(order.origin_zone)} → ${shortZone(order.destination_zone)}`),
    textColumn("drone", (order) => order.drone_id ?? "–", { value: (order) => byLength(order.drone_id ?? "") }),
    textColumn("age", (order, now) => age(now - order.timestamp), { look: "num", value: (order) => -order.timestamp }),
  ],
  searched: (order) => [order.id, order.reference, order.drone_id, ...[order.origin_zone, order.destination_zone].flatMap((name) => [zone(name), shortZone(name)])],
  flat: (order) => ({
    id: order.id, reference: order.reference, status: order.status, reason: order.reason, drone_id: order.drone_id, weight: order.weight,
    origin_lat: order.origin?.lat, origin_lon: order.origin?.lon, destination_lat: order.destination?.lat, destination_lon: order.destination?.lon,
    origin_zone: order.origin_zone, destination_zone: order.destination_zone, placed_at: isoTime(order.timestamp), assigned_at: isoTime(order.assigned_at),
    picked_up_at: isoTime(order.picked_up_at), ended_at: isoTime(order.delivered_at ?? order.cancelled_at ?? order.failed_at),
    priority: order.priority, not_before: isoTime(order.not_before), deadline: isoTime(order.deadline),
  }),
};

/** @type {import("/dashboard/table.js").Kind} */
export const FLEET = {
  name: "fleet",
  testId: "drone-row",
  statuses: DRONE_STATUSES,
  sort: "drone",
  urgency,
  columns: [
    idColumn("drone", "pick", String, byLength),
    textColumn("type", (drone) => typeName(drone.type)),
    { ...statusColumn, value: (drone) => droneBadge(drone).words, show: showDroneStatus, note: (drone) => troubleOf(drone)?.why },
    { name: "battery", look: "battery", value: (drone) => drone.battery, show: showBattery },
    textColumn("zone", (drone) => shortZone(drone.zone)),
    textColumn("order", (drone) => shortId(orderOf(drone) ?? "–")),
    REPORTED_COLUMN,
  ],
  searched: (drone) => [drone.id, drone.type, typeName(drone.type), zone(drone.zone), shortZone(drone.zone), orderOf(drone), droneBadge(drone).words, troubleOf(drone)?.why],
  flat: ({ id, type, status, battery, pos, zone: name, current_delivery }) => ({ id, type, status, battery, lat: pos?.lat, lon: pos?.lon, zone: name, current_delivery }),
};
