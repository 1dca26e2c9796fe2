// `/track/ID`: one order, for its customer. It asks only for this order and its drone, not for the stream with everybody's orders.

import { CardBody, orderFacts, orderSteps } from "/dashboard/card.js";
import { currentCity } from "/dashboard/city-feed.js";
import { byId, setText } from "/dashboard/dom.js";
import { clock, expected } from "/dashboard/format.js";
import { addWords, onLanguage, t, translate } from "/dashboard/i18n.js";
import { LiveMap } from "/dashboard/map.js";
import { orderPath, request, serverTime } from "/dashboard/request.js";
import { OPEN, Store } from "/dashboard/store.js";
import { setTabTitle } from "/dashboard/tab-title.js";

addWords({
  "track.loading": ["Looking for your order …", "Cerco il tuo ordine …"],
  "track.unknown": ["There is no order at this address.", "Non c’è nessun ordine a questo indirizzo."],
  "track.scheduled": ["Your order is scheduled for later", "Il tuo ordine è programmato per più tardi"],
  "track.pending": ["Your order waits for a drone", "Il tuo ordine attende un drone"],
  "track.to_origin": ["A drone is coming for your parcel", "Un drone va a ritirare il tuo pacco"],
  "track.to_destination": ["Your parcel is on its way", "Il tuo pacco è in viaggio"],
  "track.delayed": ["Your delivery is delayed", "La tua consegna è in ritardo"],
  "track.returning": ["Your parcel cannot be delivered, and is being brought back", "Il tuo pacco non può essere consegnato e viene riportato indietro"],
  "track.delivered": ["Your parcel is delivered", "Il tuo pacco è consegnato"],
  "track.cancelled": ["Your order is cancelled", "Il tuo ordine è annullato"],
  "track.failed": ["Your parcel could not be delivered", "Non è stato possibile consegnare il tuo pacco"],
  "track.expected": ["Expected at {time}", "Arrivo previsto alle {time}"],
  "track.arrived": ["Arrived at {time}", "Arrivato alle {time}"],
  "track.silent": ["No connection. What you see here may be old.", "Nessuna connessione. Ciò che vedi qui può essere vecchio."],
  "track.noContact": ["We have no contact with the drone, so we cannot say when it arrives.", "Non abbiamo contatto con il drone, quindi non possiamo dire quando arriverà."],
  "track.map": ["Map of the route from the pick-up, A, to the destination, B. Z names the no-fly zones.", "Mappa del tragitto dal ritiro, A, alla destinazione, B. Z elenca i divieti di volo."],
});

const PERIOD_MS = 500; // drones are drawn 0.6 s late, so this keeps the flight smooth
const RETRY_MS = 2000;

// Ids are UUIDs, which need no decoding.
const id = location.pathname.split("/").findLast(Boolean).toLowerCase();
const store = new Store();
const map = new LiveMap(store, { showsFleet: false });
const card = new CardBody(byId("facts"));
/** @type {import("/dashboard/store.js").Order|null|undefined} undefined until the first answer, null when there is none */
let order;
let isSilent = false;
let isDroneSilent = false;
let isInView = false;

async function look() {
  const found = await request(orderPath(id));
  const drone = found.leg && await request(`/drones/${encodeURIComponent(found.drone_id)}`).catch(() => null);
  isDroneSilent = Boolean(found.leg) && (drone ? drone.silent === true : isDroneSilent);
  order = isDroneSilent ? { ...found, pickup_eta: null, delivery_eta: null } : found;
  store.apply("snapshot", { at: serverTime(), drones: drone ? [drone] : [], deliveries: [order] });
}

/** The key of the headline. */
function stage() {
  if (!order) return order === null ? "unknown" : "loading";
  if (order.status === "pending" && order.not_before > serverTime()) return "scheduled";
  const trouble = store.drones.get(order.drone_id)?.trouble;
  if (trouble) return trouble.action === "return_parcel" ? "returning" : "delayed";
  return order.leg ?? order.status;
}

function show() {
  const headline = t(`track.${stage()}`);
  setText(byId("headline"), headline);
  setTabTitle(headline);
  setText(byId("trouble"), isSilent ? t("track.silent") : "");
  byId("map-box").hidden = !order;
  if (!order) return;
  const { delivery_eta: eta, delivered_at: arrived, ...rest } = order;
  setText(byId("expected"), arrived ? t("track.arrived", { time: clock(arrived) }) : eta ? t("track.expected", { time: expected(eta, store.now()) }) : isDroneSilent ? t("track.noContact") : "");
  card.fill([{ steps: orderSteps(order) }, { facts: [...orderFacts(rest, store.now()), [t("order"), order.id]] }]);
  map.setCity(currentCity());
  byId("map-key").hidden = !map.city?.noFly.some(({ state }) => state !== "off");
  const drone = order.leg ? order.drone_id : null;
  if (drone !== map.selected.drone) isInView = false;
  map.select({ first: "order", order: order.id, drone, charge: null });
  isInView ||= map.showSelected();
}

async function run() {
  const isOver = order === null || (order && !OPEN.has(order.status));
  try {
    if (!isOver && !document.hidden) await look();
    isSilent = false;
  } catch ({ status }) {
    isSilent = status !== 404 && status !== 422;
    if (!isSilent) order = null;
  }
  show();
  setTimeout(run, isSilent ? RETRY_MS : PERIOD_MS);
}

function frame(nowMs) {
  map.frame(nowMs);
  requestAnimationFrame(frame);
}

translate(document);
onLanguage(show);
show();
run();
requestAnimationFrame(frame);
