// An order's optional terms (reference, priority and times) in the form and on cards, and the warnings that it got.

import { clock } from "/dashboard/format.js";
import { addWords, isWord, t } from "/dashboard/i18n.js";
import { fitsReference } from "/dashboard/order-search.js";
import { serverTime } from "/dashboard/request.js";

addWords({
  "terms.optional": ["optional", "facoltativo"],
  "terms.priority": ["Priority", "Priorità"],
  "terms.not_before": ["Not before", "Non prima di"],
  "terms.deadline": ["Deadline", "Scadenza"],
  "terms.low": ["low", "bassa"],
  "terms.normal": ["normal", "normale"],
  "terms.high": ["high", "alta"],
  "terms.critical": ["critical", "critica"],
  "form.ask.reference": ["Your own order number. The search finds it.", "Il tuo numero d’ordine. La ricerca lo trova."],
  "form.ask.not_before": ["No drone starts before this local time.", "Nessun drone parte prima di quest’ora locale."],
  "form.ask.deadline": ["When it should arrive, in local time.", "Quando dovrebbe arrivare, in ora locale."],
  "terms.long": ["Reference: it is too long; at most 1,024 bytes fit.", "Riferimento: troppo lungo; al massimo 1.024 byte."],
  "terms.past": ["Deadline: {time} has passed.", "Scadenza: {time} è nel passato."],
  "terms.early": ["Deadline: {time} is earlier than “Not before”.", "Scadenza: {time} precede “Non prima di”."],
});

const WARNINGS_MAX = 100;

/** By order id. Warnings are not stored with an order, so only the page that placed it has them. */
const warnings = new Map();

const unixSec = (localTime) => (localTime ? new Date(localTime).getTime() / 1000 : undefined);

/** The terms in the form's fields, as the API takes them. */
export function termsOf({ reference, priority, not_before, deadline }) {
  return {
    reference: reference.value.trim() || undefined,
    priority: priority.value === "normal" ? undefined : priority.value,
    not_before: unixSec(not_before.value),
    deadline: unixSec(deadline.value),
  };
}

/** What is wrong with the field `reference` or `deadline`, as a function that gives the words; null when it is good. */
export function checkTerm(name, fields) {
  const { reference = "", not_before, deadline } = termsOf(fields);
  if (name === "reference") return fitsReference(reference) ? null : () => t("terms.long");
  if (deadline < serverTime()) return () => t("terms.past", { time: clock(deadline) });
  return deadline < not_before ? () => t("terms.early", { time: clock(deadline) }) : null;
}

export function keepWarning(id, text) {
  if (warnings.size >= WARNINGS_MAX) warnings.delete(warnings.keys().next().value);
  warnings.set(id, text);
}

/** The order's warning, in the server's words. */
export const warningOf = (id) => warnings.get(id);

/** Names and values for an order's card. */
export function termFacts({ priority, not_before, deadline }) {
  return [
    priority && [t("terms.priority"), isWord(`terms.${priority}`) ? t(`terms.${priority}`) : String(priority)],
    not_before && [t("terms.not_before"), clock(not_before)],
    deadline && [t("terms.deadline"), clock(deadline)],
  ].filter(Boolean);
}
