// The buttons on a drone's card: out of service and back, and the recall to a charger.

import { choiceField, confirmAction, reasonField, reasonOf, setWords, showResult } from "/dashboard/control-dialog.js";
import { button, el } from "/dashboard/dom.js";
import { orderOf } from "/dashboard/drone-trouble.js";
import { zone } from "/dashboard/format.js";
import { addWords, t } from "/dashboard/i18n.js";
import { request } from "/dashboard/request.js";
import { SeenStops } from "/dashboard/seen-stops.js";
import { mayOperate } from "/dashboard/session.js";
import { isOutByItself } from "/dashboard/withheld.js";

addWords({
  "drone.out.button": ["Take out of service", "Metti fuori servizio"],
  "drone.out": ["Take {id} out of service?", "Mettere {id} fuori servizio?"],
  "drone.out.text": [
    "It gets no new orders. An order that it has not picked up waits for another drone. On the ground it stays there; in the air it still delivers its parcel.",
    "Non riceve nuovi ordini. Un ordine non ancora ritirato attende un altro drone. Se è a terra vi resta; se è in volo consegna il suo pacco.",
  ],
  "drone.out.yes": ["Yes, take it out", "Sì, mettilo fuori servizio"],
  "drone.out.done": ["{id} is out of service.", "{id} è fuori servizio."],
  "drone.in.button": ["Put back in service", "Rimetti in servizio"],
  "drone.in.done": ["{id} is back in service.", "{id} è di nuovo in servizio."],
  "drone.in.fleet": ["{id} returns to service with the fleet.", "{id} torna in servizio con la flotta."],
  "recall.button": ["Call back", "Richiama"],
  recall: ["Call {id} back to a charger?", "Richiamare {id} a un punto di ricarica?"],
  "recall.text": [
    "It gets orders again once it has charged. An order that it has not picked up waits for another drone.",
    "Riceve di nuovo ordini dopo la ricarica. Un ordine non ancora ritirato attende un altro drone.",
  ],
  "recall.charger": ["Charger", "Punto di ricarica"],
  "recall.nearest": ["the nearest", "il più vicino"],
  "recall.parcel": ["If it has a parcel on board", "Se ha un pacco a bordo"],
  "recall.parcel.deliver": ["Deliver it first", "Prima lo consegna"],
  "recall.parcel.return": [
    "Bring it to the charger: the order fails, and the drone stays out of service",
    "Lo porta al punto di ricarica: l’ordine fallisce e il drone resta fuori servizio",
  ],
  "recall.yes": ["Yes, call it back", "Sì, richiamalo"],
  "recall.done": ["{id} is called back.", "{id} è stato richiamato."],
  "recall.cancel.button": ["Cancel recall", "Annulla richiamo"],
  "recall.cancel.done": ["The recall of {id} is cancelled.", "Il richiamo di {id} è annullato."],
});

const pathOf = (id, action) => `/drones/${encodeURIComponent(id)}/${action}`;

function chargerField(chargers) {
  const options = chargers.map(({ id, name, isClosed }, index) => el("option", { value: index, disabled: isClosed }, name ?? zone(id)));
  const select = el("select", { name: "charger" }, el("option", { value: "" }, t("recall.nearest")), ...options);
  return el("label", {}, el("span", {}, t("recall.charger")), select);
}

export class DroneActions {
  /** @param {import("/dashboard/map.js").LiveMap} map */
  constructor(map) {
    Object.assign(this, { map, drone: null });
    this.service = button({ class: "small" }, () => (isOutByItself(this.drone) ? this.putBack() : this.takeOut()));
    this.recall = button({ class: "small" }, () => (this.drone.recall ? this.cancelRecall() : this.callBack()));
    this.root = el("div", { class: "actions drone-actions", hidden: true }, this.service, this.recall);
  }

  /** @param {import("/dashboard/store.js").Drone|null|undefined} drone @param {boolean} isLive the past cannot be changed */
  show(drone, isLive) {
    this.drone = drone;
    this.root.hidden = !drone || !isLive || !mayOperate();
    if (this.root.hidden) return;
    setWords(this.service, isOutByItself(drone) ? "drone.in.button" : "drone.out.button");
    setWords(this.recall, drone.recall ? "recall.cancel.button" : "recall.button");
    this.recall.disabled = drone.status === "lost" && !drone.recall;
  }

  takeOut() {
    const { id } = this.drone;
    const send = (form) => request(pathOf(id, "out-of-service"), { method: "PUT", body: { reason: reasonOf(form) } });
    confirmAction({ name: "drone.out", values: { id }, fields: [reasonField()], send });
  }

  async putBack() {
    const { id, out_of_service: shown } = this.drone;
    const path = pathOf(id, "out-of-service");
    const done = (drone) => t(drone.out_of_service ? "drone.in.fleet" : "drone.in.done", { id });
    await showResult(new SeenStops(path).send(path, { method: "DELETE" }, shown), done);
  }

  callBack() {
    const { id } = this.drone;
    const chargers = this.map.city?.chargers ?? [];
    // A drone on its way to the pick-up may have the parcel by the time the operator confirms.
    const parcel = orderOf(this.drone) ? [choiceField("parcel", "recall.parcel", ["deliver", "return"])] : [];
    const seen = new SeenStops(pathOf(id, "out-of-service"));
    const send = (form) => {
      const body = { charger: chargers[form.get("charger")]?.pos, parcel: form.get("parcel") ?? undefined };
      return seen.send(pathOf(id, "recall"), { body });
    };
    confirmAction({ name: "recall", values: { id }, fields: [seen.node, chargerField(chargers), ...parcel], send });
  }

  async cancelRecall() {
    const { id } = this.drone;
    const sent = new SeenStops(pathOf(id, "out-of-service")).send(pathOf(id, "recall"), { method: "DELETE" });
    await showResult(sent, () => t("recall.cancel.done", { id }));
  }
}
