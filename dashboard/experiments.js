// Five guided experiments that check themselves. Each breaks a service, waits until this page shows the failure and
// the cluster's reaction, and repairs the service. Then it checks that no order was harmed: each of its orders exists
// exactly once and gets a drone.

import { currentCity } from "/dashboard/city-feed.js";
import { journeyOf } from "/dashboard/cluster-journey.js";
import { el, setAttribute, setText } from "/dashboard/dom.js";
import { Cancelled } from "/dashboard/experiments-pace.js";
import { t, wordOr } from "/dashboard/i18n.js";

const LOOK_EVERY_MS = 250;
const SHOWN_WITHIN_MS = 45_000; // until the page shows the expected state
const EXPLAIN_AFTER_MS = 3000; // of waiting, until a step names the faults that are not its own
const FLIES_WITHIN_MS = 90_000; // until an order has a drone
const ORDER_TIMEOUT_MS = 5000;
const ORDERS_MAX = 24; // orders tried until one is stored on the wanted node; each of four nodes stores half of them
const READS = 20;
const UNDER_WAY = ["assigned", "in_flight", "delivered"];

export const pause = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

/// The state of a node as the page shows it, read from its card.
const card = (node) => document.querySelector(`[data-testid=node-card][data-node="${CSS.escape(node)}"]`)?.dataset ?? {};
const hintsShown = () => Number(document.getElementById("cluster-hints").dataset.count);
const members = () => [...document.querySelectorAll("[data-testid=node-card]:not([data-role=joining])")].map(({ dataset }) => dataset.node);
const isWhole = (node) => card(node).state === "up" && card(node).standing === "voting";
export const copyOf = (journey, node) => journey.nodes.find((copy) => copy.name === node);

/// A failed expectation. It has the key of its text, so that it can be translated later.
export class Failed extends Error {
  constructor(key, values = {}) {
    super(t(key, values));
    Object.assign(this, { key, values });
  }
}

export function insist(holds, key, values) {
  if (!holds) throw new Failed(key, values);
}

/// One run of one experiment.
class Run {
  constructor(tools) {
    Object.assign(this, tools);
    this.orders = [];
    this.modes = new Map();
  }

  /// Repeats a check until it holds. The error for the time limit needs no details, because the step's text is beside it.
  async until(holds, limitMs = SHOWN_WITHIN_MS) {
    const end = performance.now() + limitMs;
    const explainAt = performance.now() + EXPLAIN_AFTER_MS;
    let trouble = "";
    while (performance.now() < end) {
      this.pace?.check();
      try {
        const result = await holds();
        if (result) return result;
      } catch (error) {
        trouble = error.message;
      }
      if (performance.now() > explainAt) this.onWait?.(this.foreignModes());
      await pause(LOOK_EVERY_MS);
    }
    throw new Failed("exp.late", { sec: limitMs / 1000, why: trouble });
  }

  /// The services that somebody else has broken or repaired, in words.
  foreignModes() {
    const rows = [...document.querySelectorAll("[data-testid=chaos-row]")].map(({ dataset }) => dataset);
    const foreign = rows.filter(({ service, mode }) => mode !== (this.modes.get(service) ?? "running"));
    return foreign.map(({ service, mode }) => `${service} (${wordOr("mode", mode)})`).join(", ");
  }

  async do(service, action) {
    this.pace?.check();
    await this.act(service, action);
    const wanted = { stop: "stopped", start: "running", pause: "paused", slow: "slow" }[action];
    if (!wanted) return;
    this.modes.set(service, wanted);
    await this.until(async () => {
      await this.refresh();
      return document.querySelector(`[data-testid=chaos-row][data-service="${service}"]`)?.dataset.mode === wanted;
    });
  }

  async post(order) {
    const answer = await fetch("/deliveries", {
      method: "POST",
      headers: { "Idempotency-Key": order.key },
      body: JSON.stringify({ ...order.trip, weight: 1 }),
      signal: AbortSignal.timeout(ORDER_TIMEOUT_MS),
    });
    const body = await answer.json();
    if (answer.status !== 200 && answer.status !== 201) throw new Error(body.detail ?? t("cluster.answered", { path: "/deliveries", status: answer.status }));
    return { status: answer.status, id: body.id };
  }

  /// Places an order like a careful client: with an idempotency key, and again when there is no answer.
  async order() {
    await this.until(currentCity);
    // The prefix of the key marks the order as made up, so that no real fleet flies it.
    const order = { key: `ordergen-experiment-${crypto.randomUUID?.() ?? Math.random()}`, trip: currentCity().exampleTrip() };
    insist(order.trip, "exp.noTrip");
    await this.until(async () => ((order.id = (await this.post(order)).id), true), 20_000);
    this.orders.push(order);
    return order;
  }

  /// Places orders until one is stored on `node`. Returns its key in the KV.
  async orderAt(node) {
    for (let placed = 0; placed < ORDERS_MAX; placed += 1) {
      const key = `delivery:${(await this.order()).id}`;
      if (copyOf(await journeyOf(key), node)?.role === "home") {
        this.follow(key);
        return key;
      }
    }
    throw new Failed("exp.elsewhere", { count: ORDERS_MAX, node });
  }

  /// Checks that every order of this run exists once and gets a drone.
  async unharmed() {
    for (const order of this.orders) {
      await this.until(async () => {
        const again = await this.post(order);
        insist(again.status === 200 && again.id === order.id, "exp.doubled", { id: order.id });
        return true;
      });
      await this.until(async () => {
        const answer = await fetch(`/deliveries/${order.id}`, { signal: AbortSignal.timeout(ORDER_TIMEOUT_MS) });
        return answer.ok && UNDER_WAY.includes((await answer.json()).status);
      }, FLIES_WITHIN_MS);
    }
    return [this.orders.length === 1 ? "exp.orderDone" : "exp.ordersDone", { count: this.orders.length }];
  }
}

export const wholeAgain = (run, node) => run.until(() => isWhole(node));
export const shownAway = (run, node) => run.until(() => ["suspected", "down"].includes(card(node).state));

const shownDown = (run, name) => run.until(() => document.querySelector(`[data-part=${name}]`)?.dataset.state === "down");

/// A step that must not wait for the viewer, because what it checks passes by itself.
export const atOnce = (step) => Object.assign((run) => step(run), { isAtOnce: true });

/// The last step of each experiment, with the same text everywhere.
export const unharmed = (run) => run.unharmed();

/// The experiments: a check for each step, whose text is `exp.ID.NUMBER` in cluster-words.js. `mend` repairs everything, whatever happened.
/// `node` must be in the ring.
export const EXPERIMENTS = [
  {
    id: "stop",
    node: "kvstore_b",
    mend: [["kvstore_b", "start"]],
    steps: [
      (run) => run.do("kvstore_b", "stop"),
      (run) => shownAway(run, "kvstore_b"),
      async (run) => void (run.key = await run.orderAt("kvstore_b")),
      (run) => run.until(async () => (await journeyOf(run.key)).nodes.some((copy) => copy.hint_for === "kvstore_b")),
      (run) => run.until(() => hintsShown() > 0),
      async (run) => (await run.do("kvstore_b", "start"), wholeAgain(run, "kvstore_b")),
      (run) => run.until(async () => copyOf(await journeyOf(run.key), "kvstore_b").has === "newest" && hintsShown() === 0),
      unharmed,
    ],
  },
  {
    id: "pause",
    node: "kvstore_c",
    mend: [["kvstore_c", "start"]],
    steps: [
      (run) => run.do("kvstore_c", "pause"),
      (run) => shownAway(run, "kvstore_c"),
      async (run) => void (run.key = await run.orderAt("kvstore_c")),
      (run) => run.until(async () => (await journeyOf(run.key)).copies >= 2),
      async (run) => (await run.do("kvstore_c", "start"), wholeAgain(run, "kvstore_c")),
      (run) => run.until(async () => copyOf(await journeyOf(run.key), "kvstore_c").has === "newest" && hintsShown() === 0),
      unharmed,
    ],
  },
  {
    id: "wipe",
    node: "kvstore_a",
    mend: [["kvstore_a", "start"]],
    steps: [
      async (run) => void (run.key = await run.orderAt("kvstore_a")),
      async (run) => {
        run.life = Number(card("kvstore_a").generation);
        insist(run.life > 0, "exp.life", { node: "kvstore_a" });
        await run.do("kvstore_a", "stop");
        await shownAway(run, "kvstore_a");
        await run.do("kvstore_a", "wipe");
      },
      (run) => run.order(),
      async (run) => {
        await run.do("kvstore_a", "start");
        await run.until(() => Number(card("kvstore_a").generation) === run.life + 1);
      },
      (run) => wholeAgain(run, "kvstore_a"),
      (run) => run.until(async () => copyOf(await journeyOf(run.key), "kvstore_a").has === "newest"),
      unharmed,
    ],
  },
  {
    id: "bus",
    mend: [["bus", "start"]],
    steps: [
      async (run) => (await run.do("bus", "stop"), shownDown(run, "bus")),
      (run) => run.order(),
      (run) => run.unharmed(),
      () => insist(members().every(isWhole), "exp.notAll"),
      (run) => run.do("bus", "start"),
      (run) => run.order(),
      unharmed,
    ],
  },
  {
    id: "gateway",
    mend: [["gateway_1", "start"]],
    steps: [
      async (run) => (await run.do("gateway_1", "stop"), shownDown(run, "gateway_1")),
      async () => {
        for (let asked = 0; asked < READS; asked += 1) {
          const answer = await fetch("/zones", { cache: "no-store", signal: AbortSignal.timeout(ORDER_TIMEOUT_MS) });
          insist(answer.ok, "exp.unanswered", { count: asked + 1, status: answer.status });
        }
        return ["exp.answered", { count: READS }];
      },
      async (run) => {
        const looks = () => Number(document.getElementById("cluster-view").dataset.looked ?? 0);
        const before = looks();
        await run.until(() => looks() >= before + 2);
      },
      (run) => run.order(),
      async (run) => {
        await run.do("gateway_1", "start");
        const address = (await run.services()).find((service) => service.name === "gateway_1").address;
        const picks = async () => (await (await fetch("/cluster", { cache: "no-store" })).json()).lb.says.backends[address]?.picks_total ?? 0;
        let before = null;
        await run.until(async () => {
          await fetch("/zones", { cache: "no-store" });
          before ??= await picks();
          return (await picks()) > before;
        });
      },
      unharmed,
    ],
  },
];

export const MARKS = { waiting: "○", next: "▸", running: "◌", ok: "✓", failed: "✕" };

export class Experiment {
  constructor(script, tools) {
    Object.assign(this, { script, tools });
    const key = `exp.${script.id}`;
    this.key = key;
    this.verdict = el("span", { class: "verdict", role: "status" });
    this.steps = script.steps.map((step, number) => {
      const mark = el("span", { class: "step-mark", "aria-hidden": "true" }, MARKS.waiting);
      const note = el("div", { class: "step-note" });
      const words = step === unharmed ? "exp.unharmed" : `${key}.${number + 1}`;
      return { mark, note, root: el("li", { "data-step": "waiting" }, mark, el("span", { "data-i18n": words }, t(words)), note) };
    });
    this.root = el("article", { class: "experiment", "data-testid": "experiment", "data-experiment": script.id, "data-result": "waiting" },
      el("header", {}, el("h3", { "data-i18n": key }, t(key)), this.verdict),
      el("p", { class: "muted", "data-i18n": `${key}.about` }, t(`${key}.about`)),
      el("ol", {}, ...this.steps.map((step) => step.root)),
      script.source && el("p", { class: "source" }, el("span", { "data-i18n": "exp.source" }, t("exp.source")), " ", el("code", { class: "code", lang: "zxx" }, script.source)));
    this.words();
  }

  /// `note`: the key of a text and its values, a table, or a text from the server.
  set(step, state, note = null) {
    setAttribute(step.root, "data-step", state);
    setText(step.mark, MARKS[state]);
    step.said = note;
    this.say(step);
    if (state !== "waiting" && state !== "next") this.reveal(step.root);
  }

  /// Scrolls only the panel. `scrollIntoView` would also move the page, away from what the viewer reads.
  reveal(element) {
    const panel = this.root.closest(".experiment-body");
    const { top, bottom } = element.getBoundingClientRect();
    // Of a step that is higher than the panel, the beginning is shown.
    const below = Math.min(bottom - panel.getBoundingClientRect().bottom, top - this.root.firstChild.getBoundingClientRect().bottom);
    if (below > 0) panel.scrollTop += below;
  }

  say({ note, said }) {
    if (said instanceof Element) note.replaceChildren(said);
    else setText(note, Array.isArray(said) ? t(...said) : (said ?? ""));
  }

  setResult(result) {
    setAttribute(this.root, "data-result", result);
    this.words();
  }

  /// Updates the texts after a change of language.
  words() {
    const { result } = this.root.dataset;
    const done = this.steps.findIndex(({ root }) => root.dataset.step === "next");
    if (done > 0) setText(this.verdict, t("exp.paused", { done, all: this.steps.length }));
    else setText(this.verdict, result === "waiting" ? "" : t(`exp.${result}`));
    for (const step of this.steps) this.say(step);
  }

  /// Clears the results of an earlier run.
  wait() {
    for (const step of this.steps) this.set(step, "waiting");
    this.setResult("waiting");
  }

  /// Resolves to whether all steps have passed. A cancelled run leaves no result.
  async run(pace) {
    this.wait();
    this.setResult("running");
    this.root.closest(".experiment-body").scrollTop = 0;
    const run = new Run({ ...this.tools, pace, mend: [...(this.script.mend ?? [])] });
    let good = true;
    for (const [number, make] of this.script.steps.entries()) {
      const step = this.steps[number];
      try {
        if (number > 0 && !make.isAtOnce) {
          this.set(step, "next");
          await pace.nextStep();
        }
        this.set(step, "running");
        this.words();
        run.onWait = (parts) => {
          step.said = parts ? ["exp.foreign", { parts }] : null;
          this.say(step);
        };
        const { node } = this.script;
        if (node && number === 0) insist(members().includes(node), "exp.absent", { node });
        const note = await make(run);
        this.set(step, "ok", Array.isArray(note) || note instanceof Element ? note : null);
      } catch (error) {
        if (!(error instanceof Cancelled)) this.set(step, "failed", error instanceof Failed ? [error.key, error.values] : error.message);
        good = false;
        break;
      }
    }
    const repair = new Run(this.tools);
    for (const [service, action] of run.mend) await repair.do(service, action).catch(() => {});
    if (pace.isCancelled) this.wait();
    else this.setResult(good ? "ok" : "failed");
    return good && !pace.isCancelled;
  }
}
