// Figures, times and names as people read them, in the language of the page.

import { addWords, isWord, locale, number, t, zoneName } from "/dashboard/i18n.js";

addWords({
  "days": ["{count} d", "{count} g"],
  "point": ["{lat}, {lon}", "{lat}; {lon}"],
  "reason.out_of_area": ["outside the area that is served", "fuori dall’area servita"],
  "reason.no_fly_zone": ["in a no-fly zone", "in una zona con divieto di volo"],
  "reason.out_of_range": ["too far for any drone", "troppo lontano per ogni drone"],
  "reason.made_up": ["made up for the demo", "inventato per la demo"],
  "reason.drone_lost": ["its drone was lost", "il suo drone è andato perso"],
  "reason.ended_by_operator": ["ended by an operator", "concluso da un operatore"],
  "reason.drone_recalled": ["its drone was called back", "il suo drone è stato richiamato"],
  "detail.note": ["Operator’s note", "Nota dell’operatore"],
  "waits.stopped": ["the fleet is out of service", "la flotta è fuori servizio"],
  "waits.free": ["no {type} drone free; next in {sec} s", "nessun drone {type} libero; il prossimo tra {sec} s"],
  "waits.delayed": ["no {type} drone free; the next one is delayed", "nessun drone {type} libero; il prossimo è in ritardo"],
  "waits.limit": ["the limit of active drones ({limit}) is reached", "il limite di droni attivi ({limit}) è stato raggiunto"],
  "waits.service": ["no {type} drone in service", "nessun drone {type} in servizio"],
  "waits.near": ["no {type} drone near; one that is {km} km away may come {sec} s after the order", "nessun drone {type} vicino; uno a {km} km può partire {sec} s dopo l’ordine"],
  "waits.reach": ["no {type} drone can reach the pickup", "nessun drone {type} può raggiungere il punto di ritiro"],
  "waits.battery": ["no {type} drone with enough battery; one has to charge first", "nessun drone {type} con batteria sufficiente; uno deve prima ricaricarsi"],
  "waits.way": ["no way around the no-fly zones", "nessun percorso attorno alle zone con divieto di volo"],
  "waits.zone": ["a temporary no-fly zone is in the way", "un divieto di volo temporaneo blocca il percorso"],
  "waits.grounded": ["its drone is out of service", "il suo drone è fuori servizio"],
  "waits.stuck": ["its drone does not move", "il suo drone non si muove"],
  "waits.charge": ["its drone has to charge first", "il suo drone deve prima ricaricarsi"],
  "waits.stranded": ["its drone cannot reach a charger", "il suo drone non può raggiungere una ricarica"],
  "waits.returns": ["out of range; its drone returns the parcel", "fuori portata; il suo drone riporta il pacco"],
  "waits.time": ["its scheduled time", "l’orario programmato"],
  "waits.requests": ["no {type} drone free; requested orders are ahead", "nessun drone {type} libero; gli ordini con richiesta hanno la precedenza"],
  "waits.manual": ["automatic assignment is off, and no drone is requested", "l’assegnazione automatica è disattivata e nessun drone è stato richiesto"],
  "waits.requestQueued": ["the requested drone has earlier requests", "il drone richiesto ha richieste precedenti"],
  "waits.requestBusy": ["the requested drone is busy", "il drone richiesto è occupato"],
  "waits.requestParked": ["the requested drone is parked", "il drone richiesto è parcheggiato"],
  "waits.requestFar": ["the requested drone is too far away until the order has waited longer", "il drone richiesto è troppo lontano finché l’ordine non avrà atteso di più"],
  "waits.requestCharge": ["the requested drone has to charge first", "il drone richiesto deve prima ricaricarsi"],
  "waits.requestHeld": ["the requested drone is held up", "il drone richiesto è trattenuto"],
  "waits.requestStart": ["the requested drone is about to start", "il drone richiesto sta per partire"],
  "waits.turn": ["its turn has come", "è il suo turno"],
});

/** The sentences of `waits_for`, as the dispatcher writes them. */
const WAITS = {
  "waits.stopped": /^the fleet is out of service$/,
  "waits.free": /^no (?<type>\w+) drone free; next in (?<sec>\d+) s$/,
  "waits.delayed": /^no (?<type>\w+) drone free; the next one is delayed$/,
  "waits.limit": /^the limit of active drones \((?<limit>\d+)\) is reached$/,
  "waits.service": /^no (?<type>\w+) drone in service$/,
  "waits.near": /^no (?<type>\w+) drone near; one that is (?<km>\d+) km away may come (?<sec>[\d.]+) s/,
  "waits.reach": /^no (?<type>\w+) drone can reach the pickup$/,
  "waits.battery": /^no (?<type>\w+) drone with enough battery/,
  "waits.way": /^no way around the no-fly zones$/,
  "waits.zone": /^a temporary no-fly zone is in the way$/,
  "waits.grounded": /^its drone is out of service$/,
  "waits.stuck": /^its drone does not move$/,
  "waits.charge": /^its drone has to charge first$/,
  "waits.stranded": /^its drone cannot reach a charger$/,
  "waits.returns": /^out of range; its drone returns the parcel$/,
  "waits.time": /^scheduled for later/,
  "waits.requests": /^no (?<type>\w+) drone free; requested orders are ahead$/,
  "waits.manual": /^automatic assignment is off, and no drone is requested$/,
  "waits.requestQueued": /^the requested drone has earlier requests$/,
  "waits.requestBusy": /^the requested drone is busy$/,
  "waits.requestParked": /^the requested drone is parked$/,
  "waits.requestFar": /^the requested drone is too far away until the order has waited longer$/,
  "waits.requestCharge": /^the requested drone has to charge first$/,
  "waits.requestHeld": /^the requested drone is held up$/,
  "waits.requestStart": /^the requested drone is about to start$/,
  "waits.turn": /^its turn has come$/,
};

/** A number with its unit; a dash when there is none. */
export const amount = (value, unit, decimals = 0) => (Number.isFinite(value) ? `${number(value, decimals)}${unit}` : "–");

export const count = (value) => amount(value, "");
export const rate = (value) => amount(value, "/s", 1);
export const weight = (kg) => amount(kg, " kg", kg < 0.1 ? 3 : 1);
export const point = (at) => (at ? t("point", { lat: number(at.lat, 4), lon: number(at.lon, 4) }) : "–");
export const zone = (name) => (name ? zoneName({ name }) : t("outside"));
export const reason = (code) => (isWord(`reason.${code}`) ? t(`reason.${code}`) : String(code));

/** The end of an id. The beginning of a UUIDv7 is its time, which is the same for all orders of a minute. */
export const shortId = (id) => String(id).slice(-6);

export function age(seconds) {
  if (!Number.isFinite(seconds)) return "–";
  const s = Math.max(0, Math.round(seconds));
  if (s < 60) return `${s} s`;
  if (s < 3600) return `${Math.floor(s / 60)} min`;
  if (s < 86_400) return `${Math.floor(s / 3600)} h`;
  return t("days", { count: Math.floor(s / 86_400) });
}

/** A length of time in the units that suit it. Measured times are rounded further than exact ones, such as limits. */
export function duration(seconds, isExact = false) {
  if (!Number.isFinite(seconds)) return "–";
  if (seconds < 1) return `${number(seconds * 1000, isExact ? undefined : 0)} ms`;
  if (seconds < 300) return `${number(seconds, isExact ? undefined : seconds < 10 ? 1 : 0)} s`;
  const whole = isExact ? Math.round(seconds) : Math.round(seconds / 60) * 60;
  const parts = [[Math.floor(whole / 3600), "h"], [Math.floor(whole / 60) % 60, "min"], [whole % 60, "s"]];
  return parts.filter(([value]) => value).map(([value, unit]) => `${number(value)} ${unit}`).join(" ");
}

/** A whole number of seconds as `m:ss`. */
export const minutes = (seconds) => `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, "0")}`;

/** Unix seconds as the local time of day, with the date unless it is today. */
export function clock(seconds) {
  if (!Number.isFinite(seconds)) return "–";
  const date = new Date(seconds * 1000);
  return date.toDateString() === new Date().toDateString() ? date.toLocaleTimeString(locale()) : date.toLocaleString(locale());
}

/** An expected time: the time of day, and how long it is until then. */
export const expected = (at, now) => `${clock(at)} · ${at - now < 1 ? t("detail.now") : t("detail.in", { age: age(at - now) })}`;

/** Why an order waits. A sentence that is not known here is shown as it is. */
export function waitsFor(sentence) {
  for (const [key, pattern] of Object.entries(WAITS)) {
    const found = pattern.exec(sentence);
    if (found) return t(key, { ...found.groups, type: t(`type.${found.groups?.type}`) });
  }
  return String(sentence);
}
