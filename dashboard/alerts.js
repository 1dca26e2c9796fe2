// The gateway's alerts as lines of the banner. Many alerts of one kind share a line.

import { actionWords, FAULTS, reasonWords } from "/dashboard/drone-trouble.js";
import { clock, point, shortId } from "/dashboard/format.js";
import { addWords, isWord, t } from "/dashboard/i18n.js";
import { notice } from "/dashboard/notice.js";
import { causeOf, request } from "/dashboard/request.js";

addWords({
  "alert.fleet_silent": ["The fleet is silent: no drone reports.", "La flotta tace: nessun drone dà notizie."],
  "alert.silentSince": [
    "The fleet is silent: no drone has reported since {time}.",
    "La flotta tace: nessun drone dà notizie dalle {time}.",
  ],
  "alert.zone": ["{drone} is inside the no-fly zone “{zone}”.", "{drone} è nella zona con divieto di volo “{zone}”."],
  "alert.drone_in_no_fly_zone": ["{drone} is inside a no-fly zone.", "{drone} è in una zona con divieto di volo."],
  "alert.drone_in_no_fly_zone.many": ["Drones inside no-fly zones: {names}", "Droni in zone con divieto di volo: {names}"],
  "alert.parcel_lost": [
    "Parcel lost: order {order} with {drone}, position unknown.",
    "Pacco perso: ordine {order} con {drone}, posizione ignota.",
  ],
  "alert.parcelAt": [
    "Parcel lost: order {order} with {drone}, last seen at {position}.",
    "Pacco perso: ordine {order} con {drone}, ultima posizione {position}.",
  ],
  "alert.moreParcels": ["Further lost parcels: {count}", "Altri pacchi persi: {count}"],
  "alert.drone_lost": ["{drone} is lost: it has stopped reporting.", "{drone} è perso: non dà più notizie."],
  "alert.invalid": [
    "{drone} is lost: its telemetry is invalid ({detail}).",
    "{drone} è perso: la sua telemetria non è valida ({detail}).",
  ],
  "alert.drone_lost.many": ["{count} drones are lost: {names}", "{count} droni sono persi: {names}"],
  "alert.drone_stranded": [
    "{drone} is stranded: its battery reaches no charger.",
    "{drone} è bloccato: la batteria non basta per raggiungere una ricarica.",
  ],
  "alert.drone_stranded.many": ["{count} drones are stranded: {names}", "{count} droni sono bloccati: {names}"],
  "alert.order_late": ["The critical order {order} misses its deadline.", "L’ordine critico {order} non rispetta la scadenza."],
  "alert.order_late.many": [
    "{count} critical orders miss their deadlines: {names}",
    "{count} ordini critici non rispettano la scadenza: {names}",
  ],
  "alert.drone_outside_area": ["{drone} is outside the area.", "{drone} è fuori dall’area."],
  "alert.drone_outside_area.many": ["{count} drones are outside the area: {names}", "{count} droni sono fuori dall’area: {names}"],
  "alert.mission_interrupted": ["{drone} {does}: {why}.", "{drone} {does}: {why}."],
  "alert.cannotGoOn": ["cannot go on", "non può proseguire"],
  "alert.mission_interrupted.many": ["{count} drones cannot go on: {names}", "{count} droni non possono proseguire: {names}"],
  "alert.fleet_stopped": ["The fleet is out of service.", "La flotta è fuori servizio."],
  "alert.stoppedFor": ["The fleet is out of service: {detail}", "La flotta è fuori servizio: {detail}"],
  "alert.city_unusable": ["Problem with the city: {detail}", "Problema con la città: {detail}"],
  "alert.andMore": ["{names} and {count} more", "{names} e altri {count}"],
  "alert.acknowledge": ["Acknowledge", "Prendi atto"],
  "alert.acknowledgeOrder": ["Acknowledge the lost parcel of order {order}", "Prendi atto del pacco perso dell’ordine {order}"],
  "alert.acknowledged": ["The lost parcel of order {order} is acknowledged.", "Preso atto del pacco perso dell’ordine {order}."],
  "alert.notAcknowledged": [
    "The acknowledgement is not confirmed; try again ({why}).",
    "La presa d’atto non è confermata; riprova ({why}).",
  ],
});

/**
 * @typedef {object} Line
 * @property {string} key @property {string} text @property {string} href @property {"critical"|"warning"} severity
 * @property {object} [parcel] the alert that its button acknowledges
 */

/** For each kind: the field that allows a more exact sentence, and that sentence. */
const EXACT = {
  fleet_silent: ["reported_at", "alert.silentSince"],
  drone_in_no_fly_zone: ["no_fly_zone", "alert.zone"],
  parcel_lost: ["position", "alert.parcelAt"],
  drone_lost: ["detail", "alert.invalid"],
  fleet_stopped: ["detail", "alert.stoppedFor"],
};

const live = (values = {}) => `#live?${new URLSearchParams(values)}`;

/** The order of an alert, as people know it. */
export const orderName = (alert) => alert.reference ?? shortId(alert.delivery_id);

/** The view of what an alert is about. */
function hrefOf({ kind, drone_id: drone, delivery_id: order }) {
  if (kind === "parcel_lost" || kind === "order_late") return live({ order });
  return live(drone ? { drone } : {});
}

const severityOf = (alerts) => (alerts.every(({ severity }) => severity === "warning") ? "warning" : "critical");

function sentence(alert, trouble) {
  if (alert.kind === "mission_interrupted" && Object.hasOwn(FAULTS, alert.detail)) return `${alert.drone_id} ${reasonWords(alert.detail)}.`;
  const [field, exact] = EXACT[alert.kind] ?? [];
  const key = alert[field] ? exact : `alert.${alert.kind}`;
  const text = t(key, {
    drone: alert.drone_id,
    zone: alert.no_fly_zone,
    order: orderName(alert),
    position: point(alert.position),
    time: clock(alert.reported_at),
    detail: alert.detail,
    does: actionWords(trouble?.action) || t("alert.cannotGoOn"),
    why: reasonWords(trouble?.reason ?? alert.detail),
  });
  // A newer gateway may know more kinds than this page.
  return text === key ? alert.message : text;
}

function lineOf(alert, drones) {
  const text = sentence(alert, drones.get(alert.drone_id)?.trouble);
  if (alert.kind === "parcel_lost") return { key: alert.id, text, href: hrefOf(alert), parcel: alert };
  return { key: alert.kind, text, href: hrefOf(alert) };
}

function nameOf(alert) {
  const { kind, drone_id: drone, no_fly_zone: zone, detail, message } = alert;
  if (!isWord(`alert.${kind}.many`)) return message;
  if (kind === "order_late") return orderName(alert);
  const cause = kind === "mission_interrupted" ? reasonWords(detail) : zone;
  return cause ? `${drone} (${cause})` : drone;
}

function groupOf(kind, alerts, count) {
  const [shown, more] = [alerts.map(nameOf).join(", "), count - alerts.length];
  const names = more ? t("alert.andMore", { names: shown, count: more }) : shown;
  const href = kind === "drone_lost" ? live({ "fleet.status": "lost" }) : hrefOf(alerts[0]);
  const key = `alert.${kind}.many`;
  return { key: kind, text: isWord(key) ? t(key, { count, names }) : names, href };
}

function linesOf(kind, alerts, count, drones) {
  if (kind !== "parcel_lost") return [count === 1 ? lineOf(alerts[0], drones) : groupOf(kind, alerts, count)];
  const more = count - alerts.length;
  const rest = { key: kind, text: t("alert.moreParcels", { count: more }), href: live({ "orders.status": "failed" }) };
  return [...alerts.map((alert) => lineOf(alert, drones)), ...(more ? [rest] : [])];
}

/** The lines for the `alerts` of the event `cluster`, in the current language. @returns {Line[]} */
export function alertLines({ counts, items }, drones) {
  return Object.entries(counts).flatMap(([kind, count]) => {
    const alerts = items.filter((alert) => alert.kind === kind);
    return linesOf(kind, alerts, count, drones).map((line) => ({ ...line, severity: severityOf(alerts) }));
  });
}

/** After a success the button stays disabled until its line goes, so that a double click does not hit the next parcel. */
export async function acknowledge(alert, control) {
  control.disabled = true;
  try {
    await request(`/alerts/${encodeURIComponent(alert.id)}/acknowledge`, { method: "POST" });
    notice(() => t("alert.acknowledged", { order: orderName(alert) }));
  } catch (error) {
    control.disabled = false;
    notice(() => t("alert.notAcknowledged", { why: causeOf(error) }));
  }
}
