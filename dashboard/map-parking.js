// Drones that stand at one place are shown as a count. None is moved aside, because it would seem to stand where it does not.

import { AT_CHARGE_DEG } from "/dashboard/city.js";
import { troubleOf } from "/dashboard/drone-trouble.js";

const LARGE_FLEET = 150;
const CROWD_MIN = { small: 2, large: 17 }; // drones that get a count away from a charger, by the size of the fleet

/** @typedef {{lat: number, lon: number, charger?: object, drones: number, troubled: number, critical: number, out: number, hasSelected: boolean}} Crowd */

export function isStanding({ status, trouble, at_charge: isAtCharger, wait_at: goal }) {
  if (trouble?.action === "stay_on_ground") return true;
  if (status === "idle") return !goal;
  return status === "charging" || status === "retiring" ? Boolean(isAtCharger) : status !== "busy";
}

/**
 * Marks in `isCounted` the drones that only a count shows. Returns the crowds.
 * @param {import("/dashboard/map.js").LiveMap} map @returns {Crowd[]}
 */
export function park({ scene: { tracks, drones }, isCounted, shows, selected, city, showsFleet }) {
  const groups = new Map();
  for (const [id, slot] of tracks.slots) {
    const drone = drones.get(id);
    if (!drone || !isStanding(drone) || !shows(drone)) continue;
    const place = { lat: tracks.lat[slot], lon: tracks.lon[slot] };
    const charger = showsFleet ? city?.chargerAt(place) : undefined;
    const key = charger ?? Math.round(place.lat / AT_CHARGE_DEG) * 1e6 + Math.round(place.lon / AT_CHARGE_DEG);
    if (!groups.has(key)) groups.set(key, { place: charger?.pos ?? place, charger, members: [] });
    groups.get(key).members.push(drone);
  }
  isCounted.fill(0);
  const crowds = [];
  for (const { place, charger, members } of groups.values()) {
    if (!charger && members.length < (drones.size > LARGE_FLEET ? CROWD_MIN.large : CROWD_MIN.small)) continue;
    const troubled = members.filter(troubleOf);
    const chosen = members.find(({ id }) => id === selected.drone);
    // Without a charger's symbol, one of the drones marks the place.
    const drawn = chosen ?? (charger ? null : (troubled[0] ?? members[0]));
    for (const drone of members) isCounted[tracks.slots.get(drone.id)] = drone !== drawn;
    const out = members.filter((drone) => drone.out_of_service).length;
    const critical = troubled.filter((drone) => troubleOf(drone).severity === "critical").length;
    crowds.push({ ...place, charger, drones: members.length, troubled: troubled.length, critical, out, hasSelected: Boolean(chosen) });
  }
  return crowds;
}
