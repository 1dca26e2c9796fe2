// The city of GET /zones, prepared for the map: its area, its chargers and its no-fly zones.

import { t } from "/dashboard/i18n.js";
import { KM_PER_DEGREE, lonNear, Shape, squeezeAt } from "/dashboard/shape.js";
import { stateAt } from "/dashboard/validity.js";

export const AT_CHARGE_DEG = 0.0006;
/** What the sketch in rome.js covers. */
const ROME = { lat_min: 41.76, lat_max: 42.03, lon_min: 12.28, lon_max: 12.7 };
const TRIP_RADII_KM = [0.5, 0.1, 1.5, 4, 10];
const TRIP_DIRECTIONS = 12;
const TRIP_CHARGERS_MAX = 16;

/** @typedef {{lat: number, lon: number}} Place
 *  @typedef {{id: string, pos: Place, slots?: number, name?: string, zone?: string, isClosed: boolean, closedBy?: NoFlyZone}} Charger `zone` is the cell of a default charger
 *  @typedef {{id: string, name?: string, valid: object[], shape: Shape, state: "active"|"soon"|"off"}} NoFlyZone */

const middleOf = (bounds) => ({ lat: (bounds.lat_min + bounds.lat_max) / 2, lon: (bounds.lon_min + bounds.lon_max) / 2 });
const rowOf = (lat) => Math.round(lat / AT_CHARGE_DEG);

function isWithin({ lat, lon }, bounds) {
  const near = lonNear(lon, middleOf(bounds).lon);
  return lat >= bounds.lat_min && lat <= bounds.lat_max && near >= bounds.lon_min && near <= bounds.lon_max;
}

/** A name that no other one has, so that a link survives a change of the city; otherwise the number. */
function withIds(items) {
  const byName = Map.groupBy(items, ({ name }) => name);
  const isUnique = (name) => name && !/^\d+$/.test(name) && byName.get(name).length === 1;
  return items.map((item, index) => ({ ...item, id: isUnique(item.name) ? item.name : String(index + 1) }));
}

export class City {
  /** @param {any} zones the response of GET /zones */
  constructor({ name, bounds, zones, area = [], chargers = [], no_fly: noFly = [], stay_in_area: staysInArea = false }) {
    Object.assign(this, { ownName: name, bounds, staysInArea, cells: zones, middle: middleOf(bounds) });
    this.isRome = isWithin(this.middle, ROME);
    this.area = area.map((outline) => new Shape(outline, this.middle.lon));
    /** @type {Charger[]} */
    this.chargers = chargers.length ? withIds(chargers) : zones.map((zone) => ({ id: zone.name, zone: zone.name, pos: zone.charge }));
    this.chargerRows = Map.groupBy(this.chargers, ({ pos }) => rowOf(pos.lat));
    /** @type {NoFlyZone[]} */
    this.noFly = withIds(noFly.map((zone) => ({ name: zone.name, valid: zone.valid ?? [], shape: new Shape(zone, this.middle.lon), state: "active" })));
    this.closeChargers();
  }

  /** A charger is closed while drones avoid a zone that covers it, and outside an area that they must stay in. */
  closeChargers() {
    for (const charger of this.chargers) {
      charger.closedBy = this.noFlyAt(charger.pos).find(({ state }) => state !== "off");
      charger.isClosed = Boolean(charger.closedBy) || (this.staysInArea && !this.serves(charger.pos));
    }
  }

  /** Empty if it has none. */
  get name() {
    return this.ownName || (this.isRome ? t("city.rome") : "");
  }

  /** The bounds, widened to chargers outside of them. */
  get extent() {
    const lats = [this.bounds.lat_min, this.bounds.lat_max, ...this.chargers.map(({ pos }) => pos.lat)];
    const lons = [this.bounds.lon_min, this.bounds.lon_max, ...this.chargers.map(({ pos }) => lonNear(pos.lon, this.middle.lon))];
    return { lat_min: Math.min(...lats), lat_max: Math.max(...lats), lon_min: Math.min(...lons), lon_max: Math.max(...lons) };
  }

  /** Updates the states of the no-fly zones. Returns whether any has changed. @param {number} now Unix seconds */
  setTime(now) {
    let hasChanged = false;
    for (const zone of this.noFly) {
      const state = stateAt(zone.valid, now);
      hasChanged ||= state !== zone.state;
      zone.state = state;
    }
    if (hasChanged) this.closeChargers();
    return hasChanged;
  }

  serves(place) {
    return isWithin(place, this.bounds) && (!this.area.length || this.area.some((shape) => shape.covers(place)));
  }

  /** The no-fly zones at a place, the smallest first. */
  noFlyAt(place) {
    return this.noFly.filter(({ shape }) => shape.covers(place)).sort((a, b) => a.shape.size - b.shape.size);
  }

  /** Whether the straight line between two places enters no zone that drones avoid, and leaves no area that they must stay in. */
  isClear(from, to) {
    if (this.staysInArea && this.area.some((shape) => shape.isCrossed(from, to))) return false;
    return !this.noFly.some(({ state, shape }) => state !== "off" && shape.isCrossed(from, to));
  }

  /** The charger at which a drone at this place stands, if any. */
  chargerAt(place) {
    const near = [-1, 0, 1].flatMap((step) => this.chargerRows.get(rowOf(place.lat) + step) ?? []);
    const found = this.nearestCharger(place, near);
    return found && Math.abs(found.pos.lat - place.lat) < AT_CHARGE_DEG && Math.abs(found.pos.lon - place.lon) < AT_CHARGE_DEG ? found : undefined;
  }

  nearestCharger({ lat, lon }, chargers = this.chargers) {
    const squeeze = squeezeAt(lat);
    let [best, least] = [undefined, Infinity];
    for (const charger of chargers) {
      const far = (charger.pos.lat - lat) ** 2 + ((lonNear(charger.pos.lon, lon) - lon) * squeeze) ** 2;
      if (far < least) [best, least] = [charger, far];
    }
    return best;
  }

  /** A short trip near a charger that the city accepts at any time; undefined if none is found. */
  exampleTrip() {
    for (const { pos } of this.chargers.slice(0, TRIP_CHARGERS_MAX)) {
      const open = around(pos).filter((place) => this.serves(place) && !this.noFlyAt(place).length && this.isClear(pos, place));
      if (open.length > 1) return { origin: open[0], destination: open[1] };
    }
    return undefined;
  }
}

function around({ lat, lon }) {
  return TRIP_RADII_KM.flatMap((km) => Array.from({ length: TRIP_DIRECTIONS }, (_, direction) => {
    const [angle, degrees] = [(2 * Math.PI * direction) / TRIP_DIRECTIONS, km / KM_PER_DEGREE];
    return { lat: lat + degrees * Math.sin(angle), lon: lonNear(lon + (degrees * Math.cos(angle)) / squeezeAt(lat), 0) };
  }));
}
