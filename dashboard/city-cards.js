// The cards of a charger and of a no-fly zone, as the arguments of `Panel.fill`.

import { droneBadge, urgency } from "/dashboard/drone-trouble.js";
import { amount, count, point, zone } from "/dashboard/format.js";
import { addWords, t } from "/dashboard/i18n.js";
import { stateWords, validityWords } from "/dashboard/validity.js";

addWords({
  "charge.slots": ["Slots", "Posti"],
  "charge.any": ["any number", "senza limite"],
  "charge.parked": ["Parked: {count}", "In sosta: {count}"],
  "charge.closed": ["Closed by the no-fly zone “{zone}”", "Chiuso per il divieto di volo “{zone}”"],
  "charge.outside": ["Closed, because it is outside the area", "Chiuso perché è fuori dall’area"],
  "charge.gone": ["The city has no such charge point.", "La città non ha questo punto di ricarica."],
  "nofly.title": ["No-fly zone, {name}", "Divieto di volo, {name}"],
  "nofly.times": ["It applies", "Si applica"],
  "nofly.more": ["and {count} more periods", "e altri {count} periodi"],
  "nofly.gone": ["The city has no such no-fly zone.", "La città non ha questa zona con divieto di volo."],
});

const DRONES_MAX = 20;
const PERIODS_MAX = 20;

const missing = (map, key) => [{ note: t(map.city ? key : "map.loading") }];

/** @param {import("/dashboard/map.js").LiveMap} map */
export function chargerCard(map, id) {
  const found = map.chargePoint(id);
  const title = t("charge.title", { zone: found?.charger.name ?? zone(id) });
  if (!found) return [title, null, missing(map, "charge.gone")];
  const { slots, pos, isClosed, closedBy } = found.charger;
  const facts = [slots !== undefined && [t("charge.slots"), slots ? count(slots) : t("charge.any")], [t("detail.position"), point(pos)]];
  const groups = ["here", "waiting", "parked", "coming"].flatMap((group) => {
    const drones = group === "waiting" ? found.waiting : found[group].toSorted((a, b) => urgency(b) - urgency(a));
    const links = drones.slice(0, DRONES_MAX).map((drone) => ({ drone: drone.id, text: `${drone.id} · ${amount(drone.battery, " %")}`, ...droneBadge(drone) }));
    return [{ title: t(`charge.${group}`, { count: found[group].length }) }, { links }];
  });
  const closed = isClosed ? [{ warning: t(closedBy ? "charge.closed" : "charge.outside", { zone: closedBy?.name ?? closedBy?.id }) }] : [];
  return [title, null, [...closed, { facts: facts.filter(Boolean) }, ...groups]];
}

/** @param {import("/dashboard/map.js").LiveMap} map */
export function noFlyCard(map, id) {
  const found = map.noFlyZone(id);
  const title = t("nofly.title", { name: found?.name ?? id });
  if (!found) return [title, null, missing(map, "nofly.gone")];
  const periods = validityWords(found.valid.slice(0, PERIODS_MAX));
  if (found.valid.length > PERIODS_MAX) periods.push(t("nofly.more", { count: found.valid.length - PERIODS_MAX }));
  const facts = [[t("status"), stateWords(found.state)]];
  return [title, null, [{ facts }, { title: t("nofly.times") }, ...periods.map((note) => ({ note }))]];
}
