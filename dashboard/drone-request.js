// An operator's request for a certain drone, on the order's card.

import { addWords, t, wordOr } from "/dashboard/i18n.js";

addWords({
  requested: ["Requested drone", "Drone richiesto"],
  "requested.releasing": ["To be taken from", "Da togliere a"],
  "requestState.waiting": ["waiting", "in attesa"],
  "requestState.assigned": ["assigned", "assegnato"],
  "requestState.rejected": ["rejected", "richiesta respinta"],
  "requestState.withdrawn": ["withdrawn", "richiesta ritirata"],
  "requestReason.wrong_class": ["its class does not carry this parcel", "la sua classe non porta questo pacco"],
  "requestReason.out_of_range": ["the flight is beyond its range", "il volo supera la sua autonomia"],
  "requestReason.drone_unavailable": ["it is unavailable", "non è disponibile"],
  "requestReason.timeout": ["the request has waited too long", "la richiesta ha atteso troppo"],
  "requestReason.picked_up": ["the parcel was picked up first", "il pacco era già stato ritirato"],
  "requestReason.order_ended": ["the order ended first", "l’ordine era già terminato"],
  "requestReason.overridden": ["another program assigned the order", "un altro programma ha assegnato l’ordine"],
});

/** The facts for the card. Why a request waits is the order's own `waits_for`. */
export function requestFacts({ assignment_request: request }) {
  if (!request) return [];
  const { drone_id: drone, state, reason, releasing } = request;
  const why = reason ? `: ${wordOr("requestReason", reason)}` : "";
  return [
    [t("requested"), `${drone} · ${wordOr("requestState", state)}${why}`],
    releasing && [t("requested.releasing"), String(releasing)],
  ].filter(Boolean);
}
