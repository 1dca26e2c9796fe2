// The button that takes the whole fleet out of service, and puts it back.

import { confirmAction, reasonField, reasonOf, setWords } from "/dashboard/control-dialog.js";
import { button } from "/dashboard/dom.js";
import { addWords } from "/dashboard/i18n.js";
import { request } from "/dashboard/request.js";
import { SeenStops } from "/dashboard/seen-stops.js";
import { mayOperate } from "/dashboard/session.js";

addWords({
  "fleet.out.button": ["Take fleet out of service", "Metti la flotta fuori servizio"],
  "fleet.out": ["Take the whole fleet out of service?", "Mettere tutta la flotta fuori servizio?"],
  "fleet.out.text": [
    "Orders are still accepted, and wait. Drones on the ground stay there. Those in the air deliver their parcel, or return to a charger.",
    "Gli ordini sono ancora accettati e attendono. I droni a terra vi restano. Quelli in volo consegnano il pacco o tornano alla ricarica.",
  ],
  "fleet.out.yes": ["Yes, stop the fleet", "Sì, ferma la flotta"],
  "fleet.out.done": ["The fleet is out of service.", "La flotta è fuori servizio."],
  "fleet.in.button": ["Put fleet back in service", "Rimetti la flotta in servizio"],
  "fleet.in": ["Put the fleet back in service?", "Rimettere la flotta in servizio?"],
  "fleet.in.text": [
    "Drones take off for the waiting orders at once. Those that were taken out individually stay out of service.",
    "I droni decollano subito per gli ordini in attesa. Quelli messi fuori servizio singolarmente lo restano.",
  ],
  "fleet.in.yes": ["Yes, let it fly", "Sì, falla volare"],
  "fleet.in.done": ["The fleet is back in service.", "La flotta è di nuovo in servizio."],
});

const PATH = "/fleet/out-of-service";

export class FleetSwitch {
  /** @param {HTMLElement} root */
  constructor(root) {
    Object.assign(this, { root, isStopped: false });
    this.button = button({ class: "small" }, () => (this.isStopped ? this.putBack() : this.takeOut()));
    root.append(this.button);
  }

  /** Takes the state from a `cluster` event. Without the KV the state is not known, and stays as it was. */
  note(cluster) {
    if (cluster?.has_quorum) this.isStopped = Boolean(cluster.out_of_service);
  }

  /** @param {boolean} isLive the past cannot be changed */
  show(isLive) {
    this.root.hidden = !mayOperate();
    this.button.disabled = !isLive;
    setWords(this.button, this.isStopped ? "fleet.in.button" : "fleet.out.button");
  }

  takeOut() {
    const send = (form) => request(PATH, { method: "PUT", body: { reason: reasonOf(form) } });
    confirmAction({ name: "fleet.out", fields: [reasonField()], send });
  }

  putBack() {
    const seen = new SeenStops(PATH);
    confirmAction({ name: "fleet.in", fields: [seen.node], send: () => seen.send(PATH, { method: "DELETE" }) });
  }
}
