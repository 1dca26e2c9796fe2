// The cluster view: the ring and its changes, its nodes, repairs in progress, lb's gateways, RabbitMQ's queues, and the
// journey of a key.
//
// It asks the gateway only while it is visible, and less often while there is no answer. It shows the age of its data.

import "/dashboard/cluster-words.js";
import "/dashboard/cluster-change-words.js";
import { isShown, pause } from "/dashboard/address.js";
import { Chaos } from "/dashboard/chaos.js";
import { ChangePanel, phaseName } from "/dashboard/cluster-change.js";
import { followDispatchers } from "/dashboard/cluster-dispatchers.js";
import { NodeCards, shownState } from "/dashboard/cluster-nodes.js";
import { RingDrawing } from "/dashboard/cluster-ring.js";
import { Journey } from "/dashboard/cluster-journey.js";
import { byId, fillTable, setAttribute, setText } from "/dashboard/dom.js";
import { amount, count, rate } from "/dashboard/format.js";
import { onLanguage, t, translate } from "/dashboard/i18n.js";
import { request } from "/dashboard/request.js";

const PERIOD_MS = 450; // the gateway renews its data every 400 ms, so what is shown is less than a second old
const BACKOFF_MAX_MS = 8000;
const RATE_SPAN_MS = 10_000; // rates are averages over this time
const LATE_FAILURES = 2;

const view = byId("cluster-view");

/// Rates of counters over the last RATE_SPAN_MS. They begin anew when the source changes, for example after a restart.
class Rates {
  constructor() {
    this.samples = [];
    this.source = null;
  }

  add(at, source, values) {
    const last = this.samples.at(-1);
    const fell = last && Object.entries(values).some(([name, value]) => value < last.values[name]);
    if (source !== this.source || fell) this.samples = [];
    this.source = source;
    this.samples.push({ at, values });
    while (this.samples.length > 2 && at - this.samples[1].at >= RATE_SPAN_MS) this.samples.shift();
  }

  of(name) {
    const [first, last] = [this.samples[0], this.samples.at(-1)];
    if (!first || last.at - first.at < 500) return NaN;
    return (1000 * ((last.values[name] ?? 0) - (first.values[name] ?? 0))) / (last.at - first.at);
  }
}

const ring = new RingDrawing(byId("ring-box"), byId("ring-table"), byId("ring-moves"));
const change = new ChangePanel();
const cards = new NodeCards(byId("node-cards"), (name) => ring.colourOf(name));
const journey = new Journey({
  form: byId("journey-form"),
  input: byId("journey-key"),
  note: byId("journey-note"),
  body: byId("journey-table"),
  values: byId("journey-values"),
  mark: (partition) => ring.mark(partition),
  colourOf: (name) => ring.colourOf(name),
});
const chaos = new Chaos({
  panel: byId("chaos"),
  services: byId("chaos-services"),
  experiments: byId("chaos-experiments"),
  conceptExperiments: byId("learn-experiments"),
  ringExperiments: byId("grow-experiments"),
  faults: byId("change-faults"),
  runAll: byId("chaos-run-all"),
  follow: (key) => journey.follow(key),
  watchRing: () => view.scrollIntoView(),
});
const kvRates = new Rates();
const lbRates = new Rates();
let failures = 0;

/// Shows the parts of the view that this engine has.
function showEngine({ engine, nodes, alarms = [] }) {
  setAttribute(view, "data-engine", engine);
  for (const part of view.querySelectorAll("[data-only]")) part.hidden = part.dataset.only !== engine;
  setText(byId("nodes-note"), t("nodes.note", { engine }));
  const shares = nodes.filter((node) => node.quota_bytes).map((node) => (100 * node.db_bytes) / node.quota_bytes);
  setText(byId("cluster-quota"), shares.length ? amount(Math.max(...shares), " %") : "–");
  setText(byId("cluster-alarms"), alarms.join(", ") || t("cluster.noAlarm"));
}

function showKv({ says, error }, at) {
  setText(byId("cluster-error"), error ? t("cluster.silentKv", { why: error }) : "");
  setAttribute(view, "data-kv", error ? "away" : says.status);
  if (!says) return;
  says.engine ??= "kvstore"; // an older kvfront
  const inRing = new Map(says.change?.nodes.map((node) => [node.name, node]));
  const nodes = says.nodes.map((node) => ({ ...node, shown: shownState(node), inRing: inRing.get(node.name) }));
  // A joining node counts for nothing yet, so nothing is missing without it.
  const members = nodes.filter((node) => node.inRing?.role !== "joining");
  kvRates.add(at, says.incarnation, says.counters);
  showEngine(says);
  cards.update(nodes, says);
  if (says.ring) ring.showNodes(nodes, members);
  const clocks = nodes.filter((node) => node.state === "up").map((node) => Math.abs(node.clock_ahead_ms ?? 0));
  setText(byId("cluster-up"), `${members.filter((node) => node.shown === "up").length}/${members.length}`);
  setText(byId("cluster-phase"), phaseName(says.change?.phase ?? "settled"));
  setText(byId("cluster-hints"), count(says.hints_waiting));
  setText(byId("cluster-conflicts"), rate(kvRates.of("cas_conflicts")));
  setText(byId("cluster-repairs"), rate(kvRates.of("read_repairs") + kvRates.of("keys_repaired")));
  setText(byId("cluster-handed"), rate(kvRates.of("hints_handed_over")));
  setText(byId("cluster-skew"), clocks.length ? `${count(Math.max(...clocks))} ms` : "–");
  setAttribute(byId("cluster-hints"), "data-waiting", says.hints_waiting > 0);
  setAttribute(byId("cluster-hints"), "data-count", says.hints_waiting);
}

function showLb({ says, error }, at) {
  const note = error ?? (says ? "" : t("lb.unset"));
  if (says) {
    const of = (figure) => Object.entries(says.backends).map(([name, figures]) => [`${figure} ${name}`, figures[figure] ?? 0]);
    const picks = Object.fromEntries(Object.entries(says.backends).map(([name, figures]) => [name, figures.picks_total ?? 0]));
    lbRates.add(at, "lb", { ...picks, ...Object.fromEntries([...of("answers_total"), ...of("answer_seconds_total")]), count: says.upstream_count, seconds: says.upstream_seconds, retries: says.retries });
    const meanOf = (seconds, answers) => {
      const ms = (1000 * lbRates.of(seconds)) / lbRates.of(answers);
      return Number.isFinite(ms) ? `${count(ms)} ms` : "–";
    };
    const mean = meanOf("seconds", "count");
    setText(byId("lb-note"), t("lb.note", { rate: rate(lbRates.of("count")), mean, busy: count(says.in_flight), retries: count(says.retries) }));
    fillTable(byId("lb-table"), Object.keys(picks).sort().map((name) => [name, rate(lbRates.of(name)), meanOf(`answer_seconds_total ${name}`, `answers_total ${name}`), count(picks[name])]));
  } else {
    setText(byId("lb-note"), note);
    fillTable(byId("lb-table"), []);
  }
}

function showRabbit({ says, error }) {
  setText(byId("rabbit-note"), error ?? (says ? "" : t("rabbit.unset")));
  const rows = (says ?? []).map((queue) => [queue.name, count(queue.ready), count(queue.unacked), count(queue.redelivered), count(queue.consumers)]);
  fillTable(byId("rabbit-table"), rows);
  byId("rabbit-scroll").hidden = rows.length === 0;
}

/// While the KV is silent, the last state stays, with the buttons that bring its nodes back.
function showChange({ kv, chaos: isAllowed }) {
  change.update(kv.says ? kv.says.change : change.change, chaos.services);
  chaos.showFaults(change.change);
  byId("learn").hidden = !change.change || !isAllowed;
  byId("experiments-off").hidden = isAllowed;
  byId("grow").hidden = !change.change;
  byId("grow-experiments").hidden = !isAllowed;
  byId("grow-commands").hidden = isAllowed;
}

async function look() {
  const status = await request("/cluster");
  const at = performance.now();
  // The ring may be a moment older or newer than the status. Then it is fetched again with the next look.
  if (status.kv.says?.ring && status.kv.says.epoch !== ring.ring?.epoch) ring.setRing(await request("/cluster/ring"));
  showKv(status.kv, at);
  showLb(status.lb, at);
  showRabbit(status.rabbit);
  await chaos.update(status.chaos);
  showChange(status);
  setAttribute(view, "data-looked", Number(view.dataset.looked ?? 0) + 1);
}

async function run() {
  let waitMs = PERIOD_MS;
  for (;;) {
    if (isShown("cluster")) {
      try {
        await look();
        failures = 0;
        waitMs = PERIOD_MS;
      } catch (error) {
        failures += 1;
        // The switches work without a gateway.
        await chaos.update(true).catch(() => {});
        // After the death of a gateway, the next request reaches another one.
        waitMs = failures < LATE_FAILURES ? PERIOD_MS / 4 : Math.min(waitMs * 2, BACKOFF_MAX_MS);
        if (failures >= LATE_FAILURES) setText(byId("cluster-error"), t("cluster.silent", { why: error.message }));
      }
    }
    await pause(waitMs);
  }
}

translate(document);
onLanguage(() => {
  journey.words();
  chaos.words();
  change.show();
  if (ring.ring) ring.setRing(ring.ring);
});
run();
followDispatchers();
