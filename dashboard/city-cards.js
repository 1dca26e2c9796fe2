// The cards of a charger and of a no-fly zone, as the arguments of `Panel.fill`.

import { amount, count, point, zone } from "/dashboard/format.js";
import { addWords, t } from "/dashboard/i18n.js";
import { LEAD_SEC, validityWords } from "/dashboard/validity.js";

addWords({
  "charge.slots": ["Slots", "Posti"],
  "charge.any": ["any number", "senza limite"],
  "charge.gone": ["The city has no such charge point.", "La città non ha questo punto di ricarica."],
  "nofly.title": ["No-fly zone, {name}", "Divieto di volo, {name}"],
  "nofly.active": ["in force", "in vigore"],
  "nofly.soon": ["in force within {min} min; drones avoid it already", "in vigore entro {min} min; i droni la evitano già"],
  "nofly.off": ["not in force", "non in vigore"],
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
  const { slots, pos } = found.charger;
  const facts = [slots !== undefined && [t("charge.slots"), slots ? count(slots) : t("charge.any")], [t("detail.position"), point(pos)]];
  const groups = ["here", "waiting", "coming"].flatMap((group) => {
    const links = found[group].slice(0, DRONES_MAX).map((drone) => ({ drone: drone.id, text: `${drone.id} · ${amount(drone.battery, " %")}`, status: drone.status }));
    return [{ title: t(`charge.${group}`, { count: found[group].length }) }, { links }];
  });
  return [title, null, [{ facts: facts.filter(Boolean) }, ...groups]];
}

/** @param {import("/dashboard/map.js").LiveMap} map */
export function noFlyCard(map, id) {
  const found = map.noFlyZone(id);
  const title = t("nofly.title", { name: found?.name ?? id });
  if (!found) return [title, null, missing(map, "nofly.gone")];
  const periods = validityWords(found.valid.slice(0, PERIODS_MAX));
  if (found.valid.length > PERIODS_MAX) periods.push(t("nofly.more", { count: found.valid.length - PERIODS_MAX }));
  const facts = [[t("status"), t(`nofly.${found.state}`, { min: LEAD_SEC / 60 })]];
  return [title, null, [{ facts }, { title: t("nofly.times") }, ...periods.map((note) => ({ note }))]];
}
