// The webhooks view: who receives messages, and what became of the newest ones.
//
// It asks the distributor, through lb, and only while it is visible.

import { buttons, call, timeOf, whileShown } from "/dashboard/api.js";
import { byId, Keyed, el, fillTable, setAttribute, setText } from "/dashboard/dom.js";
import { count } from "/dashboard/format.js";
import { addWords, onLanguage, t, translate } from "/dashboard/i18n.js";

addWords({
  "webhooks.figures": ["Messages in figures", "I messaggi in cifre"],
  "webhooks.all": ["Messages", "Messaggi"],
  "webhooks.arrived": ["Arrived", "Arrivati"],
  "webhooks.failed": ["Failed", "Falliti"],
  "webhooks.receivers": ["Receivers", "Destinatari"],
  "webhooks.name": ["Name", "Nome"],
  "webhooks.health": ["Health", "Salute"],
  "webhooks.last": ["Last one", "L’ultimo"],
  "webhooks.when": ["When", "Quando"],
  "webhooks.newest": ["The newest messages", "I messaggi più recenti"],
  "webhooks.nobody": ["Nobody has subscribed yet. “dronedispatch receive” in a terminal does.", "Ancora nessun iscritto. «dronedispatch receive» in un terminale si iscrive."],
  "webhooks.silent": ["The distributor does not answer: {why}", "Il distributor non risponde: {why}"],
  "webhooks.test": ["Send a test", "Invia una prova"],
  "webhooks.replay": ["Repeat what failed", "Ripeti i falliti"],
  "webhooks.tested": ["A test is on its way to {name}.", "Una prova è in viaggio verso {name}."],
  "webhooks.replayed": ["{count} messages are tried again.", "{count} messaggi vengono ritentati."],
  "webhooks.of": ["{arrived} of {all}", "{arrived} su {all}"],
  "webhooks.is.active": ["active", "attivo"],
  "webhooks.is.inactive": ["inactive", "inattivo"],
  "webhooks.is.maintenance": ["in maintenance", "in manutenzione"],
  "webhooks.is.deprecated": ["deprecated", "dismesso"],
  "webhooks.is.healthy": ["healthy", "sano"],
  "webhooks.is.unhealthy": ["does not answer", "non risponde"],
  "webhooks.is.unknown": ["–", "–"],
  "webhooks.is.pending": ["waiting", "in attesa"],
  "webhooks.is.processing": ["under way", "in corso"],
  "webhooks.is.completed": ["arrived", "arrivato"],
  "webhooks.is.failed": ["failed", "fallito"],
  "webhooks.is.cancelled": ["cancelled", "annullato"],
});

const SHOWN = 30; // messages
const REPLAYED_DAYS = 30;


const button = buttons(byId("receivers-note"));

function makeReceiver({ destination_id: id, name }) {
  const cells = Array.from({ length: 4 }, () => el("td"));
  const test = button({ "data-i18n": "webhooks.test" }, t("webhooks.test"), async () => {
    await call(`/destinations/${id}/test`, {});
    return () => t("webhooks.tested", { name });
  });
  const replay = button({ "data-i18n": "webhooks.replay" }, t("webhooks.replay"), async () => {
    const from = new Date(Date.now() - REPLAYED_DAYS * 86_400_000).toISOString().slice(0, 10);
    const { replayed } = await call(`/destinations/${id}/replay`, { from });
    return () => t("webhooks.replayed", { count: count(replayed) });
  });
  // A name is the user's text, in no language.
  const head = el("th", { scope: "row", lang: "zxx" });
  return { root: el("tr", { "data-testid": "receiver" }, head, ...cells, el("td", { class: "chaos-buttons" }, test, replay)), head, cells };
}

function showReceiver({ head, cells }, receiver) {
  setText(head, receiver.name);
  const texts = [t(`webhooks.is.${receiver.status}`), t(`webhooks.is.${receiver.health_status}`), count(receiver.usage_count), timeOf(receiver.last_used)];
  texts.forEach((text, column) => setText(cells[column], text));
}

const receivers = new Keyed(byId("receivers"), makeReceiver, showReceiver);

let shown = null; // the last answers

function show({ destinations, distributions, summary }) {
  setText(byId("webhooks-all"), count(summary.total_distributions));
  setText(byId("webhooks-arrived"), count(summary.completed_distributions));
  setText(byId("webhooks-failed"), count(summary.failed_distributions));
  receivers.update(destinations, (receiver) => receiver.destination_id);
  byId("receivers-empty").hidden = destinations.length > 0;
  fillTable(byId("messages"), distributions.map((message) => [
    timeOf(message.submitted_at), message.data_type, t(`webhooks.is.${message.status}`), t("webhooks.of", { arrived: message.success_count, all: message.destinations_count }),
  ]));
  for (const row of byId("messages").rows) setAttribute(row.cells[1], "lang", "zxx");
}

async function look() {
  const answers = await Promise.all([call("/destinations/list"), call(`/distribution/list?limit=${SHOWN}`)]);
  setText(byId("webhooks-error"), "");
  shown = Object.assign({}, ...answers);
  show(shown);
}

translate(document);
onLanguage(() => {
  if (shown) show(shown);
});
whileShown("webhooks", () => look().catch((error) => setText(byId("webhooks-error"), t("webhooks.silent", { why: error.message }))));
