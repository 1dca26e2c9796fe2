// The cluster view: a diagram of the system with one part's details and one experiment, then the ring and the replicas of a key.
//
// It polls the gateway only while it is visible, and less often while there is no response.

import { isShown, onAddress, pause, remember } from "/dashboard/address.js";
import { act, Chaos, services } from "/dashboard/chaos.js";
import { diagnose, kvTrouble } from "/dashboard/cluster-blame.js";
import { ChangePanel, copiedShare, phaseName } from "/dashboard/cluster-change.js";
import { Details } from "/dashboard/cluster-details.js";
import { Diagram } from "/dashboard/cluster-diagram.js";
import { showDispatchers } from "/dashboard/cluster-dispatchers.js";
import { Measures } from "/dashboard/cluster-measures.js";
import { NodeCards, shownState } from "/dashboard/cluster-nodes.js";
import { partsOf } from "/dashboard/cluster-parts.js";
import { RingDrawing } from "/dashboard/cluster-ring.js";
import { Journey } from "/dashboard/cluster-journey.js";
import { byId, fillTable, setAttribute, setText } from "/dashboard/dom.js";
import { fleetStatus } from "/dashboard/fleet-status.js";
import { amount, count, rate } from "/dashboard/format.js";
import { onLanguage, statusName, t, translate } from "/dashboard/i18n.js";
import { outage } from "/dashboard/outage.js";
import { request } from "/dashboard/request.js";

const PERIOD_MS = 450; // the gateway renews its data every 400 ms, so what is shown is less than a second old
const SLOW_PERIOD_MS = 1000; // for the sources other than `/cluster`
const BACKOFF_MAX_MS = 2000;
const LATE_FAILURES = 2;

const view = byId("cluster-view");

const measures = new Measures();
const { rates } = measures;
/// The last response of each source, or null while it fails. `nodes` are the last known ones.
const sources = { status: null, probes: null, dispatchers: null, nodes: [] };
/// These stay known during an outage.
const installation = { engine: "kvstore", isCompose: false };
const selection = { name: null };
let dispatchersError = null;
let statusError = "";
let failures = 0;
/// The panel, once it is loaded. Only a system with fault injection needs its files.
let experiments = null;
let experimentsLoading = null;

const ring = new RingDrawing(byId("ring-box"), byId("ring-table"), byId("ring-moves"));
const change = new ChangePanel();
const cards = new NodeCards(byId("node-cards"));
const journey = new Journey({
  form: byId("journey-form"),
  input: byId("journey-key"),
  note: byId("journey-note"),
  body: byId("journey-table"),
  values: byId("journey-values"),
  mark: (partition) => ring.mark(partition),
  colourOf: (name) => ring.colourOf(name),
});
const chaos = new Chaos(byId("chaos-services"), showParts);
const details = new Details();
const diagram = new Diagram(byId("diagram"), (name, isByKeyboard) => {
  selection.name = name;
  remember("cluster", { part: name });
  showParts();
  details.reveal(isByKeyboard);
});

async function loadExperiments() {
  try {
    const { ExperimentPanel } = await import("/dashboard/experiments-panel.js");
    experiments = new ExperimentPanel({ act, services, follow: (key) => journey.follow(key), refresh: () => chaos.update(true) });
    experiments.setEngine(installation.engine);
    showParts();
  } catch (error) {
    // Browsers do not retry a failed import.
    console.error(error);
    byId("experiments").dataset.i18n = "view.unloaded";
    translate(byId("experiment-panel"));
    byId("chaos-run-all").hidden = true;
    showParts();
  }
}

function nodesCaption() {
  const { phase = "settled" } = change.change ?? {};
  if (phase === "settled") return t(installation.engine === "etcd" ? "group.etcd" : "group.kvstore");
  return t("group.changing", { phase: phaseName(phase), share: amount(100 * copiedShare(change.change), " %") });
}

/// Null while a gateway responds, if only to this view.
const currentOutage = () => (failures > 0 ? outage() : null);

function showDiagnosis() {
  const colourOf = (name) => (ring.ring?.nodes.includes(name) ? ring.colourOf(name) : undefined);
  const outage = currentOutage();
  const current = outage ? { status: null, probes: null, dispatchers: null } : fleetStatus();
  const known = { ...sources, ...current, ...measures, outage, colourOf, services: chaos.services };
  const observed = partsOf(known);
  const trouble = kvTrouble(observed, known.status?.kv);
  if (trouble?.label) measures.noteKvFailure();
  const { isRecovering } = measures;
  const failedOrders = rates.lb.share("failed orders", "orders");
  const { parts, orders, headline, explanation } = diagnose(observed, { outage, trouble, isKnown: Boolean(known.status), isRecovering, failedOrders });
  setAttribute(byId("diagnosis"), "data-orders", orders);
  setText(byId("diagnosis-headline"), headline);
  setText(byId("diagnosis-explanation"), [explanation, outage ? "" : statusError].filter(Boolean).join(" "));
  setAttribute(view, "data-stale", sources.nodes.length > 0 && !known.status?.kv.says);
  setText(byId("cluster-orders"), rate(known.status && rates.lb.of("accepted orders")));
  return parts;
}

function showParts() {
  const parts = showDiagnosis();
  const part = parts.find(({ name }) => name === selection.name);
  const { stats } = fleetStatus();
  const canInject = chaos.services.length > 0;
  byId("end-faults").hidden = !canInject;
  setAttribute(byId("end-faults"), "aria-disabled", !chaos.hasFaults);
  const fleet = part?.kind === "drones" ? Object.entries(stats?.fleet ?? {}) : [];
  diagram.show(parts, selection.name, nodesCaption());
  details.show(part, { ...installation, canInject, counts: fleet.map(([status, drones]) => [statusName(status), count(drones)]) });
  chaos.show(currentOutage() === "lb" ? undefined : part);
  cards.select(sources.status?.kv.says ? part?.name : undefined);
  if (canInject) experimentsLoading ??= loadExperiments();
  byId("experiment-choice").hidden = !canInject || !experiments;
  byId("experiments-on").hidden = !canInject || !byId("experiments").hasChildNodes();
  byId("experiments-off").hidden = canInject || sources.status?.chaos !== false;
  byId("grow").hidden = byId("experiments-off").hidden || !change.change;
}

/// Shows the parts of the view that this engine has.
function showEngine({ engine, nodes, alarms = [] }) {
  installation.engine = engine;
  experiments?.setEngine(engine);
  for (const part of view.querySelectorAll("[data-only]")) part.hidden = part.dataset.only !== engine;
  const shares = nodes.filter((node) => node.quota_bytes).map((node) => (100 * node.db_bytes) / node.quota_bytes);
  setText(byId("cluster-quota"), shares.length ? amount(Math.max(...shares), " %") : "–");
  setText(byId("cluster-alarms"), alarms.join(", ") || t("cluster.noAlarm"));
}

function showKv({ says }) {
  if (!says) return;
  const inRing = new Map(says.change?.nodes.map((node) => [node.name, node]));
  const nodes = says.nodes.map((node) => ({ ...node, shown: shownState(node), inRing: inRing.get(node.name) }));
  // A joining node counts for nothing yet, so nothing is missing without it.
  const members = nodes.filter((node) => node.inRing?.role !== "joining");
  const responding = nodes.filter((node) => node.state === "up");
  sources.nodes = nodes;
  rates.kv.add(says.counters, says.incarnation);
  rates.node.add(Object.fromEntries(responding.map((node) => [node.name, node.commit])));
  showEngine(says);
  cards.update(nodes, says);
  if (says.ring) ring.showNodes(nodes, members);
  const clocks = responding.map((node) => Math.abs(node.clock_ahead_ms ?? 0));
  setText(byId("cluster-up"), `${members.filter((node) => node.shown === "up").length}/${members.length}`);
  setText(byId("cluster-phase"), phaseName(says.change?.phase ?? "settled"));
  setText(byId("cluster-hints"), count(says.hints_waiting));
  setText(byId("cluster-conflicts"), rate(rates.kv.of("cas_conflicts")));
  setText(byId("cluster-repairs"), rate(rates.kv.of("read_repairs") + rates.kv.of("keys_repaired")));
  setText(byId("cluster-handed"), rate(rates.kv.of("hints_handed_over")));
  setText(byId("cluster-skew"), clocks.length ? `${count(Math.max(...clocks))} ms` : "–");
  setAttribute(byId("cluster-hints"), "data-waiting", says.hints_waiting > 0);
  setAttribute(byId("cluster-hints"), "data-count", says.hints_waiting);
}

function showLb({ says, error }) {
  const backends = Object.entries(says?.backends ?? {});
  measures.noteLb(says, installation.isCompose);
  const meanOf = (seconds, responses) => amount(rates.lb.meanMs(seconds, responses), " ms");
  const summary = () => t("lb.note", { rate: rate(rates.lb.of("count")), mean: meanOf("seconds", "count"), busy: count(says.in_flight), retries: count(says.retries) });
  setText(byId("lb-note"), says ? summary() : error ? "" : t("lb.unset"));
  fillTable(byId("lb-table"), backends.map(([address, metrics]) => [
    chaos.services.find((service) => service.address === address)?.name ?? address,
    rate(rates.lb.of(`picks_total ${address}`)),
    meanOf(`answer_seconds_total ${address}`, `answers_total ${address}`),
    rate(rates.lb.of(`errors_total ${address}`)),
    count(metrics.picks_total),
  ]).sort());
}

function showRabbit({ says, error }) {
  rates.bus.add({ published: says?.reduce((sum, queue) => sum + queue.published, 0) });
  setText(byId("rabbit-note"), says || error ? "" : t("rabbit.unset"));
  const rows = (says ?? []).map((queue) => [queue.name, count(queue.ready), count(queue.unacked), count(queue.redelivered), count(queue.consumers)]);
  fillTable(byId("rabbit-table"), rows);
  byId("rabbit-queues").hidden = rows.length === 0;
}

async function look() {
  const status = await request("/cluster");
  // The ring may be a moment older or newer than the status. Then it is fetched again with the next look.
  if (status.kv.says?.ring && status.kv.says.epoch !== ring.ring?.epoch) ring.setRing(await request("/cluster/ring"));
  sources.status = status;
  failures = 0;
  statusError = "";
  showKv(status.kv);
  showLb(status.lb);
  showRabbit(status.rabbit);
  // While the KV is silent, the last state of a change stays.
  change.update(status.kv.says ? status.kv.says.change : change.change, chaos.services);
  await chaos.update(status.chaos);
  setAttribute(view, "data-looked", Number(view.dataset.looked ?? 0) + 1);
}

async function followStatus() {
  let waitMs = PERIOD_MS;
  for (;;) {
    if (isShown("cluster")) {
      try {
        await look();
        waitMs = PERIOD_MS;
      } catch (error) {
        failures += 1;
        // After the death of a gateway, the next request reaches another one.
        waitMs = failures < LATE_FAILURES ? PERIOD_MS / 4 : Math.min(waitMs * 2, BACKOFF_MAX_MS);
        if (failures >= LATE_FAILURES) {
          sources.status = null;
          statusError = `(${error.message})`;
        }
        // The switches work without a gateway.
        await chaos.update(true).catch(showParts);
      }
    }
    await pause(waitMs);
  }
}

/// Polls one source by itself, so that a hung service delays no other. A single failure, as when a gateway stops, is ignored.
/// It rests during an outage: a browser opens only six connections, and the fault buttons need one.
async function follow(name, path, onResult) {
  let failuresInRow = 0;
  for (;;) {
    if (isShown("cluster") && currentOutage()) {
      sources[name] = null;
      showParts();
    } else if (isShown("cluster")) {
      const { response = null, error = null } = await request(path).then((response) => ({ response }), (error) => ({ error }));
      failuresInRow = error ? failuresInRow + 1 : 0;
      if (!error || failuresInRow >= LATE_FAILURES) {
        sources[name] = response;
        onResult(response, error);
        showParts();
      }
    }
    await pause(SLOW_PERIOD_MS);
  }
}

onLanguage(() => {
  journey.words();
  experiments?.show();
  change.show();
  showDispatchers(sources.dispatchers, dispatchersError);
  if (ring.ring) ring.setRing(ring.ring);
  showParts();
});
onAddress("cluster", (address) => {
  selection.name = address.get("part");
  showParts();
});
details.root.addEventListener("keydown", (event) => {
  if (event.key === "Escape") diagram.focus(selection.name);
});
byId("end-faults").addEventListener("click", () => {
  experiments?.cancel();
  chaos.endAll();
});
followStatus();
follow("dispatchers", "/cluster/dispatchers", (list, error) => {
  dispatchersError = error;
  showDispatchers(list, error);
});
follow("probes", "/cluster/probes", (probes) => {
  installation.isCompose = probes?.compose ?? installation.isCompose;
  measures.noteProbes(probes);
});
