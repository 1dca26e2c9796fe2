// The live map, in layers: the city and the zones (drawn when the view changes), orders and charge points (drawn when
// orders change, a few times a second at most), and drones (drawn in each frame in which something moves).
//
// Details depend on the number of drones in view. A few have their battery, heading and trail (map-drones.js). More
// have a small picture and a short trail (swarm.js). Very many are tiny and have no trail.

import { drawBase } from "/dashboard/basemap.js";
import { Camera, handControl } from "/dashboard/camera.js";
import { byId } from "/dashboard/dom.js";
import { troubleOf } from "/dashboard/drone-trouble.js";
import { onLanguage, t } from "/dashboard/i18n.js";
import { drawFew, drawSelected, drawTroubled } from "/dashboard/map-drones.js";
import { NoFlyLayer } from "/dashboard/map-no-fly.js";
import { CHARGE_PX, chargePoints, drawOrders } from "/dashboard/map-orders.js";
import { park } from "/dashboard/map-parking.js";
import { ZoneTip } from "/dashboard/map-zone-tip.js";
import { smallCode, smallPictures, SPRITE_PX, Sprites } from "/dashboard/sprites.js";
import { STRIDE } from "/dashboard/swarm-pixels.js";
import { Swarm } from "/dashboard/swarm.js";
import { Tiles } from "/dashboard/tiles.js";
import { TRAIL } from "/dashboard/tracks.js";
import { Ways } from "/dashboard/ways.js";
import { drawOutOfService, isOutByItself } from "/dashboard/withheld.js";

const TONES = [
  "idle", "busy", "charging", "retiring", "inactive", "lost", "pending", "assigned", "in_flight", "failed", "text", "muted", "accent",
  "map-bg", "map-out", "map-line", "map-label", "map-halo", "map-park", "map-road", "map-wall", "map-water", "map-place",
  "map-zone", "map-zone-edge", "critical", "warning",
];
/** Levels of detail: 0 shows everything about a drone. A level holds up to `max` drones in view; pictures are `wide` CSS pixels. */
const LEVELS = [{ max: 150 }, { max: 1500, wide: 14 }, { max: Infinity, wide: 9 }];
const LEVEL_BACK = 0.85; // the map returns to the level below at this share of its limit, so that it does not flicker between two
const TRAILS_MAX = 3000;
const COMET = 7; // points of the short trail
const ORDERS_EVERY_MS = 250;
const LIST_EVERY_MS = 250;
const ARRANGE_EVERY_MS = 500;
const PICK_PX = 18;
const COUNTS_PX = 28; // a charge point with its counts
const SMALL_ZONE_PX = 16; // a smaller zone can be pointed at as if it had this size
const USUAL_FONT_PX = 16;
const FOLLOW_PART = 0.12; // of the way per frame

/** What the map shows: the present or the past. @typedef {import("/dashboard/store.js").Store|import("/dashboard/past.js").Past} Scene */

export class LiveMap {
  /** @param {Scene} scene @param {object} options
   *  @param {(what: {drone?: string, order?: string, charge?: string, nofly?: string}) => void} [options.pick] the user has chosen something;
   *    without it, a click or a key only names zones
   *  @param {(place: {lat: number, lon: number}) => void} [options.mark] the user has clicked a place for a new order
   *  @param {boolean} [options.showsFleet] false leaves out zones and charge points, which mean nothing to a customer */
  constructor(scene, { pick, mark, showsFleet = true }) {
    const layers = { base: byId("map-base"), orders: byId("map-orders"), drones: byId("map") };
    this.layers = layers;
    this.showsFleet = showsFleet;
    this.swarmCanvas = byId("map-swarm"); // the layer of many drones; it lies below the signs, which they would hide
    /** @type {Swarm|null} */
    this.swarm = null; // created when first needed
    this.pictures = ""; // level and scale of the swarm's current pictures
    this.level = 0;
    this.pick = pick;
    this.contexts = Object.fromEntries(Object.entries(layers).map(([name, canvas]) => [name, canvas.getContext("2d")]));
    this.camera = new Camera();
    this.tiles = new Tiles(() => { this.drawnVersion = -1; });
    /** @type {import("/dashboard/city.js").City|null} */
    this.city = null;
    this.noFly = new NoFlyLayer();
    this.tip = new ZoneTip(byId("map-box"), this.camera, () => { this.ordersDrawn.version = -1; });
    this.forgetWays();
    this.scene = scene;
    this.selected = { first: null, order: null, drone: null, charge: null, nofly: null, route: [] };
    this.viewBefore = null; // the view before the map moved to a selection
    this.draft = null;
    this.crowds = [];
    this.follows = false;
    this.shows = () => true; // which drones
    this.showsOrders = true;
    this.drawnVersion = -1;
    this.ordersDrawn = { at: -Infinity, version: -1, changes: -1 };
    this.arranged = -Infinity;
    this.listed = -Infinity;
    this.hold(0);
    this.isDirty = true;
    this.readColours();
    matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => this.readColours());
    onLanguage(() => {
      this.tip.hide();
      this.redraw();
    });
    new ResizeObserver(() => this.resize()).observe(layers.drones);
    this.resize();
    const nameZones = (x, y) => this.tip.show(this.zonesAt(x, y), x, y);
    const choose = pick ? (x, y) => pick(this.at(x, y)) : nameZones;
    handControl(layers.drones, this.camera, {
      onClick: (x, y) => (this.draft ? mark(this.camera.placeAt(x, y)) : choose(x, y)),
      onHover: nameZones,
      onLeave: () => this.tip.hide(),
      onHand: () => this.release(),
      onStep: (by) => pick && this.step(by),
      onNext: (kind) => (pick ? this.stepPlace(kind) : kind === "nofly" && this.tip.step(this.city?.noFly ?? [])),
    });
  }

  readColours() {
    const style = getComputedStyle(document.documentElement);
    this.colour = Object.fromEntries(TONES.map((tone) => [tone, style.getPropertyValue(`--${tone}`).trim()]));
    this.font = style.fontFamily;
    this.sprites = new Sprites(this.colour, this.scale ?? 1);
    this.pictures = "";
    this.redraw();
  }

  /** Marks everything to be drawn again. */
  redraw() {
    this.noFly.forget();
    this.drawnVersion = -1;
    this.ordersDrawn.at = -Infinity;
    this.ordersDrawn.version = -1;
    this.arranged = this.listed = -Infinity;
    this.isDirty = true;
  }

  /** Takes the newest city, and follows its zones' times of validity. The view stays unless the area has changed. */
  setCity(city) {
    if (!city) return;
    const zonesChanged = city.setTime(this.scene.now());
    if (city === this.city && !zonesChanged) return;
    this.city = city;
    this.tip.hide();
    if (JSON.stringify(city.extent) !== JSON.stringify(this.camera.bounds)) {
      this.release();
      this.camera.setBounds(city.extent);
    }
    this.forgetWays();
    this.redraw();
  }

  forgetWays() {
    this.ways = new Ways(this.city, () => { this.ordersDrawn.changes = -1; });
  }

  setScene(scene) {
    this.scene = scene;
    this.redraw();
  }

  /** Shows the places of an order that is being written; null when there is none. */
  setDraft(draft) {
    this.draft = draft;
    this.layers.drones.classList.toggle("marking", draft !== null);
    this.avoidCards();
    this.redraw();
  }

  /** @param {{first: "order"|"drone"|"charge"|"nofly"|null, order: string|null, drone: string|null, charge: string|null, nofly?: string|null}} chosen */
  select(chosen) {
    const order = chosen.order && this.scene.order(chosen.order);
    const way = order ? this.ways.ofOrder(order, true) : undefined;
    const selected = { ...chosen, route: way === undefined ? [] : (way ?? [order.origin, order.destination]), hasNoWay: way === null };
    if (JSON.stringify(selected) === JSON.stringify(this.selected)) return;
    this.selected = selected;
    this.redraw();
  }

  /** Keeps the view clear of a card that lies over the map. On a narrow screen, cards are below it. */
  avoidCards() {
    const card = document.querySelector(".detail:not([hidden])")?.getBoundingClientRect();
    const box = card && this.layers.drones.getBoundingClientRect();
    const covered = card && card.top < box.bottom - 1 ? (box.right - card.left) / this.unit : 0;
    if (covered !== this.camera.covered) this.camera.set({ covered });
  }

  /** Moves to what is selected, or back when nothing is. Returns false while its place is not known. */
  showSelected() {
    const { camera, selected: { first, drone, charge, nofly, route } } = this;
    this.follows = first === "drone";
    if (!first) {
      if (this.viewBefore) camera.set(this.viewBefore);
      this.viewBefore = null;
      return true;
    }
    const shape = this.noFlyZone(nofly)?.shape;
    const corners = shape ? [{ lat: shape.south, lon: shape.west }, { lat: shape.north, lon: shape.east }] : [];
    const places = [...(first === "order" ? route : corners), this.scene.drones.get(drone)?.pos, this.chargers.find(({ id }) => id === charge)?.pos].filter(Boolean);
    if (!this.city || !places.length || (first === "order" && !route.length) || camera.width === 1) return false;
    this.viewBefore ??= { lat: camera.lat, lon: camera.lon, zoom: camera.zoom };
    camera.frame(places);
    return true;
  }

  /** Keeps the selected drone in the middle, or stops that. */
  follow(follows) {
    this.follows = follows;
    const place = this.scene.drones.get(this.selected.drone)?.pos;
    if (follows && place) this.camera.frame([place]);
  }

  /** The user has moved the map, so it stays there. */
  release() {
    this.follows = false;
    this.viewBefore = null;
  }

  resize() {
    const box = this.layers.drones.getBoundingClientRect();
    // Signs and names grow with the page's text.
    this.unit = parseFloat(getComputedStyle(document.documentElement).fontSize) / USUAL_FONT_PX;
    const [width, height] = [box.width / this.unit, box.height / this.unit];
    this.scale = Math.min(window.devicePixelRatio || 1, 3) * this.unit;
    for (const canvas of Object.values(this.layers)) {
      canvas.width = Math.max(1, Math.round(width * this.scale));
      canvas.height = Math.max(1, Math.round(height * this.scale));
    }
    this.camera.setSize(Math.max(1, width), Math.max(1, height));
    this.swarm?.resize(this.camera.width, this.camera.height, this.scale);
    this.sprites = new Sprites(this.colour, this.scale);
    this.redraw();
  }

  /** One frame; `nowMs` is the time of requestAnimationFrame. */
  frame(nowMs) {
    const { scene, camera } = this;
    const moved = scene.advance();
    if (this.slots.length < scene.tracks.capacity) {
      this.hold(scene.tracks.capacity);
      this.redraw();
    }
    if (nowMs - this.arranged > ARRANGE_EVERY_MS) {
      this.crowds = park(this);
      this.arranged = nowMs;
      this.ordersDrawn.changes = -1; // that layer has the numbers of crowds and charge points
    }
    if (this.follows) this.followOn();
    const viewChanged = camera.version !== this.drawnVersion || this.noFly.isDue;
    if (viewChanged) {
      this.tip.hideIfMoved();
      drawBase(this.begin("base"), this);
      this.drawnVersion = camera.version;
      this.layers.drones.dataset.view = `${camera.zoom.toFixed(3)} ${camera.lat.toFixed(5)} ${camera.lon.toFixed(5)}`;
    }
    const orders = this.ordersDrawn;
    const isDue = scene.orderChanges !== orders.changes && nowMs - orders.at > ORDERS_EVERY_MS;
    if (camera.version !== orders.version || isDue) {
      drawOrders(this.begin("orders"), this);
      Object.assign(orders, { at: nowMs, version: camera.version, changes: scene.orderChanges });
      this.isDirty = true;
    }
    if (nowMs - this.listed > LIST_EVERY_MS) {
      this.list();
      this.listed = nowMs;
      this.isDirty = true; // states and batteries change without movement
    }
    if (!moved && !viewChanged && !this.isDirty) return;
    this.isDirty = false;
    this.drawDrones();
  }

  /** Allocates arrays for that many drones. They are reused, so that frames create no garbage. */
  hold(capacity) {
    this.isCounted = new Uint8Array(capacity); // by slot; see map-parking.js
    this.slots = new Int32Array(capacity); // the shown drones, in drawing order
    this.codes = new Uint8Array(capacity);
    this.isOut = new Uint8Array(capacity); // among many drones only single ones are marked; the banner shows a stopped fleet
    this.isTroubled = new Uint8Array(capacity);
    /** @type {string[]} */
    this.ids = [];
    this.listCount = 0;
    this.seen = new Int32Array(capacity); // indexes of the drones in view, and their positions
    this.seenX = new Float32Array(capacity);
    this.seenY = new Float32Array(capacity);
    this.seenCount = 0;
    this.data = new Float32Array(capacity * STRIDE);
  }

  /** Lists the shown drones. Flying ones come last, so that they are on top. */
  list() {
    const { tracks, drones } = this.scene;
    let count = 0;
    for (const flies of [false, true]) {
      for (const [id, slot] of tracks.slots) {
        const drone = drones.get(id);
        if (!drone || (drone.status === "busy") !== flies || (!this.shows(drone) && id !== this.selected.drone)) continue;
        this.slots[count] = slot;
        this.codes[count] = smallCode(drone.type, drone.status);
        this.isOut[count] = isOutByItself(drone);
        this.isTroubled[count] = Boolean(troubleOf(drone));
        this.ids[count] = id;
        count += 1;
      }
    }
    this.ids.length = count;
    this.listCount = count;
  }

  begin(layer) {
    const context = this.contexts[layer];
    context.setTransform(1, 0, 0, 1, 0, 0);
    if (layer !== "base") context.clearRect(0, 0, context.canvas.width, context.canvas.height);
    context.setTransform(this.scale, 0, 0, this.scale, 0, 0);
    context.globalAlpha = 1;
    return context;
  }

  followOn() {
    const slot = this.scene.tracks.slots.get(this.selected.drone);
    if (slot !== undefined) this.camera.approach(this.scene.tracks.lat[slot], this.scene.tracks.lon[slot], FOLLOW_PART);
  }

  /** Finds the drones in view. Returns their number. */
  locate() {
    const { camera, slots, isCounted } = this;
    const { lat, lon } = this.scene.tracks;
    const right = camera.width + SPRITE_PX;
    const bottom = camera.height + SPRITE_PX;
    let count = 0;
    for (let place = 0; place < this.listCount; place += 1) {
      const slot = slots[place];
      const x = camera.x(lon[slot]);
      const y = camera.y(lat[slot]);
      if (isCounted[slot] || !(x > -SPRITE_PX && y > -SPRITE_PX && x < right && y < bottom)) continue;
      this.seen[count] = place;
      this.seenX[count] = x;
      this.seenY[count] = y;
      count += 1;
    }
    this.seenCount = count;
    return count;
  }

  drawDrones() {
    const count = this.locate();
    while (count > LEVELS[this.level].max) this.level += 1;
    while (this.level && count < LEVELS[this.level - 1].max * LEVEL_BACK) this.level -= 1;
    if (this.level) this.drawMany(count);
    else {
      if (this.swarm) this.swarm.shown = false;
      const visible = [];
      for (let index = 0; index < count; index += 1) visible.push(this.entry(index));
      drawFew(this.begin("drones"), this, visible.filter(({ drone }) => drone));
      this.hasDetail = true;
    }
  }

  /** One of the drones in view. */
  entry(index) {
    const place = this.seen[index];
    return { drone: this.scene.drones.get(this.ids[place]), slot: this.slots[place], x: this.seenX[index], y: this.seenY[index] };
  }

  drawMany(count) {
    this.prepareSwarm();
    const { data, camera } = this;
    const { tracks } = this.scene;
    const hasTrails = count <= TRAILS_MAX;
    let chosen = -1;
    const [out, troubled] = [[], []];
    for (let index = 0, at = 0; index < count; index += 1, at += STRIDE) {
      const place = this.seen[index];
      const slot = this.slots[place];
      data[at] = data[at + 2] = this.seenX[index];
      data[at + 1] = data[at + 3] = this.seenY[index];
      data[at + 4] = this.codes[place];
      const length = tracks.trailLength[slot];
      if (hasTrails && length > 1) {
        const end = slot * TRAIL + ((tracks.trailHead[slot] + Math.max(0, length - COMET)) % TRAIL);
        data[at + 2] = camera.x(tracks.trailLon[end]);
        data[at + 3] = camera.y(tracks.trailLat[end]);
      }
      if (this.ids[place] === this.selected.drone) chosen = index;
      if (this.isOut[place]) out.push(this.entry(index));
      if (this.isTroubled[place] && troubled.length < LEVELS[0].max) troubled.push(this.entry(index));
    }
    this.swarm.draw({ data, count, hasTrails });
    if (chosen < 0 && !out.length && !troubled.length && !this.hasDetail) return;
    const context = this.begin("drones");
    const entry = chosen < 0 ? null : this.entry(chosen);
    this.hasDetail = Boolean(entry?.drone) || out.length + troubled.length > 0;
    drawTroubled(context, this, troubled);
    if (entry?.drone) drawSelected(context, this, entry);
    drawOutOfService(context, this, out, LEVELS[this.level].wide / 2);
  }

  prepareSwarm() {
    if (!this.swarm) {
      const wish = new URLSearchParams(location.search).get("map");
      this.swarm = new Swarm(this.swarmCanvas, wish === "webgl" || wish === "pixels" ? wish : "auto", () => {
        this.pictures = "";
        this.resize();
      });
      this.swarm.resize(this.camera.width, this.camera.height, this.scale);
    }
    const { wide } = LEVELS[this.level];
    const pictures = `${wide} ${this.swarm.scale}`;
    if (pictures !== this.pictures) this.swarm.setPictures(smallPictures(this.colour, wide, this.swarm.scale));
    this.pictures = pictures;
    this.swarm.shown = true;
  }

  /** Finds what is drawn at this position of the canvas. */
  at(x, y) {
    let best = { far: PICK_PX };
    const place = this.camera.placeAt(x, y);
    const charger = this.city?.nearestCharger(place, this.chargers);
    const toCharger = charger ? Math.hypot(this.camera.x(charger.pos.lon) - x, this.camera.y(charger.pos.lat) - y) : Infinity;
    if (toCharger <= CHARGE_PX) return { charge: charger.id };
    for (let index = 0; index < this.seenCount; index += 1) {
      const far = Math.hypot(this.seenX[index] - x, this.seenY[index] - y);
      if (far < best.far) best = { far, drone: this.ids[this.seen[index]] };
    }
    if (best.drone) return { drone: best.drone };
    for (const order of this.showsOrders ? this.scene.open.values() : []) {
      for (const point of [order.origin, order.destination]) {
        const far = Math.hypot(this.camera.x(point.lon) - x, this.camera.y(point.lat) - y);
        if (far < best.far) best = { far, order: order.id };
      }
    }
    if (best.order) return { order: best.order };
    const isOnCounts = toCharger <= COUNTS_PX && this.crowds.some((crowd) => crowd.charger === charger);
    return isOnCounts ? { charge: charger.id } : { nofly: this.zonesAt(x, y)[0]?.id };
  }

  /** The no-fly zones at this position of the canvas, the smallest first. */
  zonesAt(x, y) {
    if (!this.city) return [];
    const small = this.city.noFly.flatMap((zone) => {
      const { left, right, top, bottom } = zone.shape.box(this.camera);
      const far = Math.hypot((left + right) / 2 - x, (top + bottom) / 2 - y);
      return Math.max(right - left, bottom - top, 2 * far) < SMALL_ZONE_PX ? [{ zone, far }] : [];
    });
    return [...new Set([...small.sort((a, b) => a.far - b.far).map(({ zone }) => zone), ...this.city.noFlyAt(this.camera.placeAt(x, y))])];
  }

  /** Selects the next or previous one of the shown drones. */
  step(by) {
    const ids = [...this.scene.drones.values()].filter(this.shows).map((drone) => drone.id);
    ids.sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
    if (!ids.length) return;
    const place = ids.indexOf(this.selected.drone);
    const next = place < 0 ? (by > 0 ? 0 : ids.length - 1) : (place + by + ids.length) % ids.length;
    if (ids[next] !== this.selected.drone) this.pick({ drone: ids[next] });
  }

  /** The chargers that the map shows. */
  get chargers() {
    return (this.showsFleet && this.city?.chargers) || [];
  }

  /** Selects the next charge point or no-fly zone. @param {"charge"|"nofly"} kind */
  stepPlace(kind) {
    const places = kind === "charge" ? this.chargers : (this.city?.noFly ?? []);
    if (places.length) this.pick({ [kind]: places[(places.findIndex(({ id }) => id === this.selected[kind]) + 1) % places.length].id });
  }

  /** The charge point with this id and its drones, see chargePoints; undefined when there is none. */
  chargePoint(id) {
    return chargePoints(this).find(({ charger }) => charger.id === id);
  }

  noFlyZone(id) {
    return id ? this.city?.noFly.find((zone) => zone.id === id) : undefined;
  }

  /** Describes the map for screen readers. */
  describe() {
    const drones = [...this.scene.drones.values()];
    const flying = drones.filter((drone) => drone.status === "busy").length;
    return t("map.label", { drones: drones.length, flying, orders: this.scene.open.size });
  }
}
