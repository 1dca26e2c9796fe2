// Drones that stand at one place. A few form a ring, so that each is visible. Many become one sign with their number, so that they do not
// hide the drones that fly.

import { AT_CHARGE_DEG } from "/dashboard/city.js";
import { SPRITE_PX } from "/dashboard/sprites.js";

const LARGE_FLEET = 150;
const RING_MAX = { small: 16, large: 2 }; // drones in a ring, by the size of the fleet
const RING_MIN_PX = 36; // leaves room for a charge point's symbol and numbers

/**
 * Writes each drone's offset in pixels into `offsets`; NaN hides a drone in a crowd. Returns the crowds.
 * @param {import("/dashboard/map.js").LiveMap} map @returns {{lat: number, lon: number, count: number}[]}
 */
export function park({ scene: { tracks, drones }, offsets, shows, selected, city, showsFleet }) {
  const groups = new Map();
  for (const [id, slot] of tracks.slots) {
    const drone = drones.get(id);
    if (!drone || drone.status === "busy" || !shows(drone)) continue;
    const [lat, lon] = [tracks.lat[slot], tracks.lon[slot]];
    const charger = showsFleet ? city?.chargerAt({ lat, lon }) : undefined;
    const key = charger ?? Math.round(lat / AT_CHARGE_DEG) * 1e6 + Math.round(lon / AT_CHARGE_DEG);
    if (!groups.has(key)) groups.set(key, { lat, lon, charger, slots: [] });
    groups.get(key).slots.push(slot);
  }
  offsets.fill(0);
  const isLarge = drones.size > LARGE_FLEET;
  const chosen = tracks.slots.get(selected.drone);
  const crowds = [];
  for (const { lat, lon, charger, slots } of groups.values()) {
    if (slots.length > (isLarge && charger ? RING_MAX.large : RING_MAX.small)) {
      crowds.push({ lat, lon, count: slots.length });
      for (const slot of slots) offsets[slot * 2] = slot === chosen ? RING_MIN_PX : NaN;
    } else if (charger || (slots.length > 1 && !isLarge)) {
      ring(offsets, slots.sort((a, b) => a - b));
    }
  }
  return crowds;
}

function ring(offsets, slots) {
  const radius = Math.max(RING_MIN_PX, (slots.length * (SPRITE_PX - 3)) / (2 * Math.PI));
  slots.forEach((slot, index) => {
    const angle = (index / slots.length) * 2 * Math.PI - Math.PI / 2;
    offsets[slot * 2] = radius * Math.cos(angle);
    offsets[slot * 2 + 1] = radius * Math.sin(angle);
  });
}
