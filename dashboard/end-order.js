// Ends an order as delivered by other means, or as failed if its parcel is on board.

import { choiceField, confirmAction, reasonField, reasonOf } from "/dashboard/control-dialog.js";
import { shortId } from "/dashboard/format.js";
import { addWords } from "/dashboard/i18n.js";
import { orderPath, request } from "/dashboard/request.js";

addWords({
  "end.button": ["End order", "Concludi ordine"],
  end: ["End order {id}?", "Concludere l’ordine {id}?"],
  "end.text": [
    "This cannot be undone, and its drone is free for new orders. If the parcel is still on board, call the drone back instead.",
    "Non si può annullare, e il drone è libero per nuovi ordini. Se il pacco è ancora a bordo, richiama invece il drone.",
  ],
  "end.status": ["What has become of the parcel?", "Che ne è stato del pacco?"],
  "end.status.failed": ["It does not arrive: the order fails", "Non arriva: l’ordine fallisce"],
  "end.status.delivered": ["It has arrived, or was handed over by hand", "È arrivato, o è stato consegnato a mano"],
  "end.reason": ["Reason, which the customer can read", "Motivo, visibile al cliente"],
  "end.yes": ["Yes, end it", "Sì, concludilo"],
  "end.done": ["The order is ended.", "L’ordine è concluso."],
});

export function endOrder(id, isOnBoard) {
  confirmAction({
    name: "end",
    values: { id: shortId(id) },
    fields: [choiceField("status", "end.status", isOnBoard ? ["failed", "delivered"] : ["delivered"]), reasonField("end.reason", true)],
    send: (form) => request(`${orderPath(id)}/end`, { body: { status: form.get("status"), reason: reasonOf(form) } }),
  });
}
