// The main module. Events of the stream go into the store. From there the tables are updated about once a second, and
// the map in each frame.

import { isShown, onAddress } from "/dashboard/address.js";
import { currentCity, noteCityMarker } from "/dashboard/city-feed.js";
import { byId, setAttribute, setText } from "/dashboard/dom.js";
import { noteDroneAlerts } from "/dashboard/drone-trouble.js";
import { Filters } from "/dashboard/filters.js";
import { noteAlerts, noteStats } from "/dashboard/fleet-status.js";
import { FleetSwitch } from "/dashboard/fleet-switch.js";
import { age, count } from "/dashboard/format.js";
import { GeneratorPause } from "/dashboard/generator-pause.js";
import { History } from "/dashboard/history.js";
import { onLanguage, t, translate } from "/dashboard/i18n.js";
import { fillLegend } from "/dashboard/legend.js";
import { Light } from "/dashboard/light.js";
import { LiveMap } from "/dashboard/map.js";
import { notice } from "/dashboard/notice.js";
import { OrderForm } from "/dashboard/order-form.js";
import { OrderSearch } from "/dashboard/order-search.js";
import { noteLink, outage } from "/dashboard/outage.js";
import { Playback } from "/dashboard/playback.js";
import { Promises } from "/dashboard/promises.js";
import { cached } from "/dashboard/request.js";
import { Selection } from "/dashboard/selection.js";
import { ORDERS_AT_ONCE, Store } from "/dashboard/store.js";
import { Stream } from "/dashboard/stream.js";
import { Table } from "/dashboard/table.js";
import { FLEET, ORDERS } from "/dashboard/tables.js";
import { Trouble } from "/dashboard/trouble.js";
import { inTurn, takeTurn } from "/dashboard/turns.js";

const TABLES_EVERY_MS = 400; // orders and fleet alternate, because both in one frame would make the map stutter
const PROMISES_EVERY_MS = 800;
const UNSEEN_FRAME_MS = 100; // while another view covers the map, frames only work off the events
const OFFLINE_AFTER_MS = 3000;
const SILENCE_MAX_MS = 4000;
const OLDER_ORDERS_MS = 10_000; // how often older orders are fetched for a status filter
const WHOLE_ID = /^[0-9a-f-]{36}$/;

const store = new Store();
const state = { link: "connecting", brokenAt: null, heardAt: performance.now(), silenceTimer: 0 };

const map = new LiveMap(store, { pick: toggle, mark: (place) => form.takePoint(place) });
const history = new History();
const generatorPause = new GeneratorPause(byId("generator-pause"));
store.orderListeners.push((order) => history.note(order), (order) => generatorPause.note(order));
const promises = new Promises(byId("promises"), byId("plots"), history);
const trouble = new Trouble(byId("trouble"), store.drones);
const light = new Light(byId("trouble"));
const playback = new Playback(byId("playback"), byId("map-badge"), store, (scene) => map.setScene(scene));
const selection = new Selection(byId("detail"), map, select);
const filters = new Filters(byId("filters"), map, show);
const ordersTable = new Table(ORDERS, (order) => toggle({ order }), show);
const orderSearch = new OrderSearch(() => show("orders"));
const fleetTable = new Table(FLEET, (drone) => toggle({ drone }), show);
const fleetSwitch = new FleetSwitch(byId("fleet-switch"));
const form = new OrderForm(byId("order-form"), map, (order) => select({ order: order.id }));

function select(what) {
  form.close();
  selection.set(what);
  show();
  if (selection.kind) scrollToMap();
}

/// Choosing what is selected clears the selection.
function toggle(what) {
  select(selection.is(what) ? {} : what);
}

function newOrder() {
  playback.goTo(null);
  select({});
  form.open();
  scrollToMap();
}

const scrollToMap = () => byId("map-area").scrollIntoView({ block: "nearest" });

/// Shows the map's scene, present or past, in the rest of the view: with both tables, or only with the given one.
function show(only = null) {
  const { scene } = map;
  map.setCity(currentCity());
  noteDroneAlerts(scene.isLive ? trouble.alerts : null);
  selection.show();
  if (only !== "fleet") showOrders(scene);
  if (only !== "orders") showFleet(scene);
  fleetSwitch.show(scene.isLive);
  generatorPause.show(scene);
  showCounters(scene);
  showMapState(scene);
}

/// The page has only the newest orders. Older ones are fetched by their whole id, their reference, or their status.
function olderOrders(scene) {
  const { sought, status: { value: status } } = ordersTable;
  if (WHOLE_ID.test(sought)) return [scene.order(sought)];
  if (!status || !scene.isLive || store.hasAllOrders) return [];
  return cached(`/deliveries?status=${status}&limit=${ORDERS_AT_ONCE}`, OLDER_ORDERS_MS)?.items ?? [];
}

function showOrders(scene) {
  const found = orderSearch.find(scene.isLive ? ordersTable.search.value.trim() : "", ordersTable.status.value);
  const older = new Map([...olderOrders(scene), ...found].filter((order) => order && !scene.orders.has(order.id)).map((order) => [order.id, order]));
  ordersTable.show([...scene.orders.values(), ...older.values()], map.selected.order, scene.now());
  byId("orders-partial").hidden = store.hasAllOrders;
  byId("orders-empty").hidden = !scene.whole || scene.orders.size > 0;
}

function showFleet(scene) {
  const drones = [...scene.drones.values()];
  fleetTable.show(drones.filter(map.shows), map.selected.drone, scene.now());
  byId("fleet-empty").hidden = !scene.whole || drones.length > 0;
  filters.showCounts(drones);
}

function showCounters({ counts }) {
  setText(byId("count-waiting"), count(counts?.pending));
  setText(byId("count-flying"), count(counts?.assigned + counts?.in_flight));
  setText(byId("count-delivered"), count(counts?.delivered));
  setText(byId("count-also"), counts ? t("also", counts) : "");
}

/// Describes the map, and shows why it has no drones.
function showMapState(scene) {
  const is = !scene.whole || !map.city ? "loading" : scene.drones.size ? "full" : "empty";
  setAttribute(byId("map-box"), "data-state", is);
  setAttribute(byId("map"), "aria-label", map.describe());
  byId("map-key").hidden = !map.city?.noFly.some(({ state }) => state !== "off");
  byId("map-key-off").hidden = !map.city?.noFly.some(({ state }) => state === "off");
  byId("map-note").hidden = is === "full";
  setText(byId("map-note"), t(is === "empty" ? "map.empty" : "map.loading"));
}

/// A gateway that hangs closes no connection, so silence counts too. This timer also runs in a hidden tab, where repeating ones rest.
function noteAnswer() {
  state.heardAt = performance.now();
  clearTimeout(state.silenceTimer);
  state.silenceTimer = setTimeout(showLink, SILENCE_MAX_MS + 50); // a timer may fire a little early
  if (document.hidden) showLink();
}

function onStats(stats) {
  noteAnswer();
  promises.note(stats);
  noteStats(stats);
  store.noteCounts(stats.deliveries);
  showCounters(map.scene);
}

/// After a reconnect, a snapshot replaces everything. Other events continue where the stream broke off.
function onEvent(kind, data) {
  noteAnswer();
  fleetSwitch.note(kind === "cluster" ? data : data.cluster);
  if (kind === "cluster") {
    noteCityMarker(data.city);
    trouble.note(data);
    noteAlerts(trouble.alerts);
    if (document.hidden) showPromises(); // timers rest there
  } else store.apply(kind, data);
  if (kind === "snapshot") showAll(); // at once, because everything is new
  if (state.brokenAt === null || state.link !== "live") return;
  const away = age((performance.now() - state.brokenAt) / 1000);
  notice(() => t(kind === "snapshot" ? "back.anew" : "back.whole", { age: away }));
  state.brokenAt = null;
}

function onLink(link) {
  state.link = link;
  if (link === "broken") state.brokenAt ??= performance.now();
  showLink();
}

function showLink() {
  const brokenMs = state.brokenAt === null ? 0 : performance.now() - state.brokenAt;
  let { link } = state;
  if (link === "broken") link = brokenMs > OFFLINE_AFTER_MS ? "offline" : "late";
  const silentMs = performance.now() - state.heardAt;
  if (silentMs > SILENCE_MAX_MS) link = "offline";
  const isOffline = link === "offline";
  noteLink({ isOffline, isDoubtful: isOffline || link === "late" || silentMs > SILENCE_MAX_MS / 2 });
  trouble.set("gateway", isOffline ? () => t(`outage.${outage()}`) : null);
  light.show(link);
  byId("link-age").textContent = link === "offline" ? t("link.old", { age: age(Math.max(brokenMs, silentMs) / 1000) }) : "";
}

function showPromises() {
  const now = store.clock.now();
  const broken = promises.judge(now);
  trouble.set("promise", broken.length ? () => t("trouble.promise", { what: broken.map((target) => promises.nameOf(target)).join(", ") }) : null);
  if (!document.hidden) promises.show(now);
}

let frameMs = performance.now();
function frame(nowMs) {
  playback.frame(Math.max(0, nowMs - frameMs) / 1000);
  frameMs = nowMs;
  map.frame(nowMs);
  takeTurn();
  if (isShown("live")) requestAnimationFrame(frame);
  else setTimeout(() => requestAnimationFrame(frame), UNSEEN_FRAME_MS);
}

function showAll() {
  showLink();
  playback.show();
  show();
  if (store.whole) showPromises();
}

onLanguage(showAll);
for (const id of ["new-order", "first-order"]) byId(id).addEventListener("click", newOrder);
byId("zoom-in").addEventListener("click", () => map.camera.zoomAt(1.6));
byId("zoom-out").addEventListener("click", () => map.camera.zoomAt(1 / 1.6));
byId("zoom-fit").addEventListener("click", () => {
  map.release();
  map.camera.centre();
});
document.addEventListener("keydown", (event) => {
  if (event.key === "Escape" && event.target.type !== "search" && !document.querySelector(":popover-open")) select({});
});

promises.followTargets();
fillLegend(byId("legend"));
translate(document);
requestAnimationFrame(frame);
onAddress("live", () => {
  if (selection.kind) form.close();
  show();
});
let turn = "orders";
setInterval(() => {
  showLink();
  playback.tick();
  turn = turn === "orders" ? "fleet" : "orders";
  if (!document.hidden) inTurn(show.bind(null, turn));
}, TABLES_EVERY_MS);
setInterval(() => {
  if (store.whole && !document.hidden) inTurn(showPromises);
}, PROMISES_EVERY_MS);
new Stream({ onEvent, onLink, onStats, snapshot: () => store.snapshot() });
