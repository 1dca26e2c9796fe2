// What is wrong with a drone, and how grave it is. Table, cards and map all ask here.

import { addWords, isWord, statusName, t } from "/dashboard/i18n.js";
import { cached } from "/dashboard/request.js";
import { droneStatus } from "/dashboard/withheld.js";

addWords({
  "drone.problem": ["Problem", "Problema"],
  "drone.does.hold": ["holds", "resta fermo"],
  "drone.does.charge_first": ["charges first", "prima si ricarica"],
  "drone.does.return_parcel": ["returns the parcel", "riporta il pacco"],
  "drone.does.stay_on_ground": ["is grounded", "resta a terra"],
  "drone.why.low_battery": ["battery too low", "batteria insufficiente"],
  "drone.why.no_fly_zone": ["blocked by a no-fly zone", "fermato da un divieto di volo"],
  "drone.why.no_route": ["no open route", "nessun percorso aperto"],
  "drone.why.out_of_range": ["too far for a full battery", "troppo lontano anche a batteria piena"],
  "drone.why.not_moving": ["does not move", "non si muove"],
  "drone.why.not_charging": ["does not charge fully", "non si ricarica del tutto"],
  "drone.why.old_parcel": ["still has an old parcel on board", "ha ancora a bordo un vecchio pacco"],
  "drone.why.out_of_service": ["out of service", "fuori servizio"],
  "drone.stranded": ["stranded", "bloccato"],
  "drone.noCharger": ["its battery reaches no charger", "la batteria non basta per raggiungere una ricarica"],
  "drone.silent": ["it has stopped reporting", "non dà più notizie"],
  "drone.invalid": ["invalid telemetry", "telemetria non valida"],
  "drone.inZone": ["inside a no-fly zone", "in un divieto di volo"],
  "drone.inNamedZone": ["inside the zone “{zone}”", "nella zona “{zone}”"],
  "drone.outside": ["outside the area", "fuori dall’area"],
});

const ALERTS_MAX = 1000; // the limit of GET /alerts
const ALERTS_MAX_AGE_MS = 3000;
const URGENCY = { critical: 3, warning: 2, grounded: 1 };

/** For the `detail` of each fault's alert, its field in a drone's `faults`. */
export const FAULTS = { old_parcel: "old_parcel", not_moving: "not_moving", not_charging: "battery_limit" };

/** The alerts that say more than a drone's record, by kind and drone. */
const alerted = { drone_in_no_fly_zone: new Map(), drone_outside_area: new Map(), drone_lost: new Map() };

/** Takes the `alerts` of the event `cluster`; null while the past is shown. The stream has only the newest, so the rest is fetched. */
export function noteDroneAlerts(alerts) {
  for (const kind of Object.keys(alerted)) {
    const newest = alerts?.items.filter((alert) => alert.kind === kind) ?? [];
    const all = alerts?.counts[kind] > newest.length ? cached(`/alerts?kind=${kind}&limit=${ALERTS_MAX}`, ALERTS_MAX_AGE_MS) : null;
    alerted[kind] = new Map([...(all?.items ?? []), ...newest].map((alert) => [alert.drone_id, alert]));
  }
}

/** A newer dispatcher may know more codes than this page. */
const wordsOf = (prefix, code) => (isWord(`${prefix}.${code}`) ? t(`${prefix}.${code}`) : String(code ?? "").replaceAll("_", " "));
export const actionWords = (action) => wordsOf("drone.does", action);
export const reasonWords = (reason) => wordsOf("drone.why", reason);

/** The order that a drone flies for, or whose parcel it has on board while it charges or waits. */
export const orderOf = (drone) => drone?.current_delivery ?? drone?.trouble?.delivery_id;

/** The gravest thing that is wrong with a drone. @returns {{severity: "critical"|"warning", what: string, why: string}|null} */
export function troubleOf(drone) {
  const { id, status, trouble, telemetry_error: isInvalid } = drone;
  if (status === "lost") {
    const isSwitchedOff = drone.out_of_service && !alerted.drone_lost.has(id);
    return isSwitchedOff ? null : found(drone, "critical", t(isInvalid ? "drone.invalid" : "drone.silent"), statusName(status));
  }
  if (drone.stranded) return found(drone, "critical", t("drone.noCharger"), t("drone.stranded"));
  if (trouble?.action === "hold" && trouble.reason === "low_battery") return found(drone, "critical", t("drone.noCharger"));
  const inside = alerted.drone_in_no_fly_zone.get(id);
  if (inside) return found(drone, "critical", t(inside.no_fly_zone ? "drone.inNamedZone" : "drone.inZone", { zone: inside.no_fly_zone }));
  const fault = Object.keys(FAULTS).find((name) => (drone.faults?.[FAULTS[name]] ?? null) !== null);
  if (fault) return found(drone, "warning", reasonWords(fault));
  if (trouble?.action) return found(drone, "warning", reasonWords(trouble.reason));
  if (alerted.drone_outside_area.has(id)) return found(drone, "warning", t("drone.outside"));
  return isInvalid ? found(drone, "warning", t("drone.invalid")) : null;
}

const found = ({ status, trouble }, severity, why, what = actionWords(trouble?.action) || statusName(status)) => ({ severity, what, why });

/** Higher for graver trouble, and 0 without any. A closed depot full of drones must not push down one that is in the air. */
export function urgency(drone) {
  const isGrounded = drone.trouble?.action === "stay_on_ground" && drone.status !== "lost";
  return URGENCY[isGrounded ? "grounded" : troubleOf(drone)?.severity] ?? 0;
}

/** The arguments of `setBadge` for a drone. */
export function droneBadge(drone) {
  const trouble = troubleOf(drone);
  const status = trouble?.severity ?? (drone.out_of_service || drone.recall ? "withheld" : drone.status);
  return { status, words: droneStatus(drone, trouble?.what) };
}
