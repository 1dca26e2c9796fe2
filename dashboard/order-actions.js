// What one can do with the selected order: copy its id, open its customer's page, see its key in the KV, cancel or end it.

import { button, el, setText } from "/dashboard/dom.js";
import { endOrder } from "/dashboard/end-order.js";
import { addWords, t } from "/dashboard/i18n.js";
import { notice } from "/dashboard/notice.js";
import { causeOf, orderPath, request } from "/dashboard/request.js";
import { mayOperate } from "/dashboard/session.js";
import { OPEN } from "/dashboard/store.js";

addWords({
  "order.copy": ["Copy id", "Copia id"],
  "order.copied": ["The id is copied.", "L’id è copiato."],
  "order.track": ["Customer’s page", "Pagina del cliente"],
  "order.journey": ["Replicas", "Repliche"],
  "cancel": ["Cancel order", "Annulla ordine"],
  "cancel.yes": ["Yes, cancel it", "Sì, annullalo"],
  "cancel.no": ["Keep it", "Tienilo"],
  "cancel.done": ["The order is cancelled.", "L’ordine è annullato."],
  "cancel.late": ["Too late: the parcel is picked up, or the order has ended.", "Troppo tardi: il pacco è ritirato, o l’ordine è concluso."],
  "cancel.failed": ["The cancellation is not confirmed; try again ({why}).", "L’annullamento non è confermato; riprova ({why})."],
});

export class OrderActions {
  constructor() {
    this.id = null;
    this.code = el("code", { "data-testid": "order-id" });
    this.track = el("a", { class: "small", "data-i18n": "order.track" });
    this.journey = el("a", { class: "small", "data-i18n": "order.journey" });
    this.begin = button({ class: "small danger", "data-i18n": "cancel" }, () => this.ask(true).focus());
    this.yes = button({ class: "small danger", "data-i18n": "cancel.yes" }, () => this.cancel());
    this.no = button({ class: "small", "data-i18n": "cancel.no" }, () => this.ask(false).focus());
    // "Keep it" takes the place of the first button, so that a double click cancels nothing.
    this.cancelling = el("div", { class: "actions" }, this.begin, this.no, this.yes);
    this.end = button({ class: "small danger", "data-i18n": "end.button" }, () => endOrder(this.id, this.isOnBoard));
    const copy = button({ class: "small", "data-i18n": "order.copy" }, () => this.copy());
    this.root = el("div", { class: "actions order-actions" }, this.code, copy, this.track, this.journey, this.cancelling, this.end);
  }

  /** @param {import("/dashboard/store.js").Order|null} order @param {boolean} isLive the past cannot be changed */
  show(order, isLive) {
    this.root.hidden = !order;
    if (!order) return;
    this.cancelling.hidden = !isLive || !OPEN.has(order.status) || order.leg === "to_destination";
    this.end.hidden = !isLive || !mayOperate() || !OPEN.has(order.status);
    this.isOnBoard = order.leg === "to_destination";
    if (order.id === this.id) return;
    this.id = order.id;
    setText(this.code, order.id);
    this.track.href = `/track/${encodeURIComponent(order.id)}`;
    this.journey.href = `#cluster?${new URLSearchParams({ key: `delivery:${order.id}` })}`;
    this.ask(false);
  }

  /** Shows or hides the question. Returns the button that changes nothing. */
  ask(isAsking) {
    this.begin.hidden = isAsking;
    this.yes.hidden = this.no.hidden = !isAsking;
    return isAsking ? this.no : this.begin;
  }

  async copy() {
    getSelection().selectAllChildren(this.code);
    // The clipboard's API needs HTTPS or localhost. If the old command fails too, the id stays selected.
    const isCopied = await navigator.clipboard?.writeText(this.id).then(() => true, () => false);
    if (isCopied || document.execCommand("copy")) notice(() => t("order.copied"));
  }

  async cancel() {
    this.yes.disabled = true;
    try {
      await request(orderPath(this.id), { method: "DELETE" });
      notice(() => t("cancel.done"));
    } catch (error) {
      notice(() => t(error.status === 409 ? "cancel.late" : "cancel.failed", { why: causeOf(error) }));
    }
    this.yes.disabled = false;
  }
}
