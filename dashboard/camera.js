// The visible part of the map, and its control by mouse, wheel, touch and keyboard.

import { KM_PER_DEGREE, lonNear } from "/dashboard/shape.js";

const ZOOM_MAX = 40;
const KEY_PAN_PX = 80;
const KEY_ZOOM = 1.5;
const WHEEL_ZOOM = 0.0016; // per pixel of the wheel
const CLICK_MAX_PX = 6; // a press that moves further is a drag
const PADDING_PX = 16;
const FRAME_MARGIN_PX = 56; // around what the camera moves to
const FRAME_ZOOM = 2.5; // it zooms no closer by itself
const USUAL_KM = 20; // in a larger area, both limits of the zoom grow with it

export class Camera {
  constructor() {
    this.bounds = { lat_min: -1, lat_max: 1, lon_min: -1, lon_max: 1 }; // until the city is known
    this.reach = 1;
    this.zoom = 1;
    this.width = this.height = 1;
    this.covered = 0; // pixels at the right that lie under a card
    this.version = 0; // counts changes
    this.centre();
  }

  /** @param {{lat_min: number, lat_max: number, lon_min: number, lon_max: number}} bounds the area that fits at zoom 1 */
  setBounds(bounds) {
    this.bounds = bounds;
    this.reach = Math.max(1, ((bounds.lat_max - bounds.lat_min) * KM_PER_DEGREE) / USUAL_KM);
    this.centre();
  }

  setSize(width, height) {
    this.width = width;
    this.height = height;
    this.update();
  }

  centre() {
    this.zoom = 1;
    this.lat = (this.bounds.lat_min + this.bounds.lat_max) / 2;
    this.lon = (this.bounds.lon_min + this.bounds.lon_max) / 2;
    this.update();
  }

  update() {
    const { lat_min, lat_max, lon_min, lon_max } = this.bounds;
    this.zoom = Math.min(ZOOM_MAX * this.reach, Math.max(1, this.zoom));
    this.lat = Math.min(lat_max, Math.max(lat_min, this.lat));
    this.lon = Math.min(lon_max, Math.max(lon_min, this.lon));
    // A degree of longitude is shorter than one of latitude by the cosine of the latitude.
    const squeeze = Math.cos((((lat_min + lat_max) / 2) * Math.PI) / 180);
    const wide = (lon_max - lon_min) * squeeze;
    const fit = Math.min((this.width - this.covered - 2 * PADDING_PX) / wide, (this.height - 2 * PADDING_PX) / (lat_max - lat_min));
    this.perDegree = Math.max(1, fit) * this.zoom;
    this.kx = this.perDegree * squeeze;
    this.ky = -this.perDegree;
    this.x0 = (this.width - this.covered) / 2 - this.lon * this.kx;
    this.y0 = this.height / 2 - this.lat * this.ky;
    this.version += 1;
  }

  x(lon) {
    return lonNear(lon, this.lon) * this.kx + this.x0;
  }

  y(lat) {
    return lat * this.ky + this.y0;
  }

  placeAt(x, y) {
    return { lat: (y - this.y0) / this.ky, lon: lonNear((x - this.x0) / this.kx, 0) };
  }

  /** Changes some of `lat`, `lon`, `zoom` and `covered`. */
  set(values) {
    Object.assign(this, values);
    this.update();
  }

  /** Moves so that all these places are in view. @param {{lat: number, lon: number}[]} places */
  frame(places) {
    const extent = (values) => [(Math.min(...values) + Math.max(...values)) / 2, Math.max(...values) - Math.min(...values)];
    const [[lat, high], [lon, wide]] = ["lat", "lon"].map((axis) => extent(places.map((place) => (axis === "lon" ? lonNear(place.lon, this.lon) : place.lat))));
    const room = (pixels) => Math.max(1, pixels - 2 * FRAME_MARGIN_PX);
    const fits = this.zoom * Math.min(room(this.width - this.covered) / (wide * this.kx), room(this.height) / (high * this.perDegree));
    this.set({ lat, lon, zoom: Math.min(fits, Math.max(this.zoom, FRAME_ZOOM * this.reach)) });
  }

  /** Pixels of a kilometre. */
  get perKm() {
    return this.perDegree / KM_PER_DEGREE;
  }

  pan(dx, dy) {
    this.lon -= dx / this.kx;
    this.lat -= dy / this.ky;
    this.update();
  }

  /** Zooms so that the place at (x, y) stays there. */
  zoomAt(factor, x = (this.width - this.covered) / 2, y = this.height / 2) {
    const before = this.zoom;
    const { lat, lon } = this.placeAt(x, y);
    this.zoom *= factor;
    this.update();
    if (this.zoom === before) return;
    this.pan(x - this.x(lon), y - this.y(lat));
  }

  /** Moves towards a place; `part` 1 goes all the way. */
  approach(lat, anyLon, part) {
    const lon = lonNear(anyLon, this.lon);
    if (Math.hypot(lat - this.lat, lon - this.lon) * this.perDegree < 1) return; // each move draws the city again
    this.lat += (lat - this.lat) * part;
    this.lon += (lon - this.lon) * part;
    this.update();
  }
}

/**
 * Lets people move the camera over `canvas`.
 * @param {HTMLCanvasElement} canvas @param {Camera} camera
 * @param {object} hooks
 * @param {(x: number, y: number) => void} hooks.onClick
 * @param {(x: number, y: number) => void} hooks.onHover a pointer moves without being pressed
 * @param {() => void} hooks.onLeave the mouse or the focus has left the map
 * @param {() => void} hooks.onHand the user moved the map
 * @param {(by: 1|-1) => void} hooks.onStep select the next or previous drone
 * @param {(kind: "charge"|"nofly") => void} hooks.onNext select the next charge point or no-fly zone
 */
export function handControl(canvas, camera, { onClick, onHover, onLeave, onHand, onStep, onNext }) {
  const fingers = new Map();
  let moved = 0;
  // On a large screen, one of the camera's pixels is several of the page's.
  const at = ({ offsetX, offsetY }) => [offsetX, offsetY].map((offset) => (offset * camera.width) / canvas.clientWidth);
  const change = (act) => {
    act();
    onHand();
    // A finger scrolls the page while the whole map is visible, and moves the map when it is zoomed.
    canvas.style.touchAction = camera.zoom > 1 ? "none" : "pan-y";
  };
  canvas.style.touchAction = "pan-y";

  canvas.addEventListener("pointerdown", (event) => {
    const [x, y] = at(event);
    fingers.set(event.pointerId, { x, y });
    canvas.setPointerCapture(event.pointerId);
    if (fingers.size === 1) moved = 0;
  });
  canvas.addEventListener("pointermove", (event) => {
    const finger = fingers.get(event.pointerId);
    const [x, y] = at(event);
    if (!finger) {
      onHover(x, y);
      return;
    }
    const to = { x, y };
    moved += Math.hypot(to.x - finger.x, to.y - finger.y);
    if (fingers.size === 2) {
      const other = [...fingers.entries()].find(([id]) => id !== event.pointerId)[1];
      const gap = (a) => Math.max(10, Math.hypot(a.x - other.x, a.y - other.y));
      change(() => {
        camera.zoomAt(gap(to) / gap(finger), (to.x + other.x) / 2, (to.y + other.y) / 2);
        camera.pan((to.x - finger.x) / 2, (to.y - finger.y) / 2);
      });
    } else if (moved > CLICK_MAX_PX) {
      change(() => camera.pan(to.x - finger.x, to.y - finger.y));
    }
    fingers.set(event.pointerId, to);
  });
  canvas.addEventListener("pointerup", (event) => {
    const wasOne = fingers.size === 1;
    fingers.delete(event.pointerId);
    if (wasOne && moved <= CLICK_MAX_PX) onClick(...at(event));
  });
  canvas.addEventListener("pointercancel", (event) => fingers.delete(event.pointerId));
  // A finger or a pen leaves after every tap.
  canvas.addEventListener("pointerleave", (event) => event.pointerType === "mouse" && onLeave());
  canvas.addEventListener("blur", onLeave);
  canvas.addEventListener("dblclick", (event) => change(() => camera.zoomAt(2, ...at(event))));
  canvas.addEventListener("wheel", (event) => {
    // The whole map is visible and cannot be zoomed out further, so the wheel scrolls the page.
    if (camera.zoom === 1 && event.deltaY > 0) return;
    event.preventDefault();
    const pixels = event.deltaMode === 1 ? event.deltaY * 30 : event.deltaY;
    change(() => camera.zoomAt(Math.exp(-pixels * WHEEL_ZOOM), ...at(event)));
  }, { passive: false });

  const keys = {
    ArrowLeft: () => camera.pan(KEY_PAN_PX, 0),
    ArrowRight: () => camera.pan(-KEY_PAN_PX, 0),
    ArrowUp: () => camera.pan(0, KEY_PAN_PX),
    ArrowDown: () => camera.pan(0, -KEY_PAN_PX),
    "+": () => camera.zoomAt(KEY_ZOOM),
    "=": () => camera.zoomAt(KEY_ZOOM),
    "-": () => camera.zoomAt(1 / KEY_ZOOM),
    0: () => camera.centre(),
  };
  canvas.addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    if (event.key === "n" || event.key === "p") onStep(event.key === "n" ? 1 : -1);
    else if (event.key === "c") onNext("charge");
    else if (event.key === "z") onNext("nofly");
    else if (keys[event.key]) change(keys[event.key]);
    else return;
    event.preventDefault();
  });
}
