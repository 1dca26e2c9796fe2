// The requests of a step: the latest one with its response, and all attempts that the service has kept.

import { timeOf } from "/dashboard/api.js";
import { el, Keyed, setText } from "/dashboard/dom.js";
import { duration } from "/dashboard/format.js";
import { pretty } from "/dashboard/view-api.js";
import { setLine, setState, verbatim } from "/dashboard/view-parts.js";
import { dataBox, named, word, worded } from "/dashboard/workflows/parts.js";

/** A request or a response as HTTP writes it. */
function message(firstLine, { headers, body, is_truncated: isTruncated }) {
  const head = [firstLine, ...Object.entries(headers ?? {}).map((pair) => pair.join(": "))].join("\n");
  const content = typeof body === "string" ? body : body !== null && body !== undefined && pretty(body);
  return [head, content, isTruncated && word("truncated")].filter(Boolean).join("\n\n");
}

const requestText = (request) => request && message(`${request.method} ${request.path} (${request.service})`, request);
const responseText = (response) => response && message(`HTTP ${response.status}`, response);

function makeAttempt() {
  const view = { name: el("strong"), badge: verbatim("span", { class: "badge" }), time: el("span", { class: "muted" }) };
  Object.assign(view, { error: el("p", { lang: "en", class: "flow-error" }), request: dataBox("request"), response: dataBox("response") });
  const summary = el("summary", {}, view.name, " ", view.badge, " ", view.time);
  view.root = el("li", { "data-testid": "attempt" }, el("details", { class: "flow-fold" }, summary, view.error, view.request.root, view.response.root));
  return view;
}

function showAttempt(view, { number, purpose, started_at: startedAt, duration_ms: ms, request, response, error }) {
  setText(view.name, `${named("purpose", purpose)} ${number}`);
  setState(view.badge, response ? `HTTP ${response.status}` : word("noResponse"), error ? "failed" : "delivered");
  view.badge.dataset.sign = error ? "✕" : "✓";
  setText(view.time, `${timeOf(startedAt)} · ${duration(ms / 1000)}`);
  setLine(view.error, error);
  view.request.show(requestText(request));
  view.response.show(responseText(response));
}

const keyOf = (attempt) => `${attempt.purpose} ${attempt.number} ${attempt.started_at}`;

export class Attempts {
  constructor() {
    [this.request, this.response] = [dataBox("request"), dataBox("response")];
    this.listed = [];
    this.rows = new Keyed(el("ol", { class: "flow-attempts" }), makeAttempt, showAttempt);
    this.history = el("div", { hidden: true }, worded("h4", "attempts"), this.rows.parent);
    this.root = el("div", { class: "flow-stack" }, this.request.root, this.response.root, this.history);
  }

  /** @param {{request?: object, attempts: object[]}} step */
  show({ request, attempts }) {
    this.request.show(requestText(request));
    this.response.show(responseText(attempts.at(-1)?.response));
    // The service keeps only the latest attempts. One that the user reads stays here.
    const fresh = new Set(attempts.map(keyOf));
    const isRead = (key) => this.rows.views.get(key).root.matches(":hover, :focus-within, :has([open])");
    this.listed = [...this.listed.filter((old) => !fresh.has(keyOf(old)) && isRead(keyOf(old))), ...attempts];
    this.rows.update(this.listed, keyOf);
    this.history.hidden = this.listed.length === 0;
  }
}
