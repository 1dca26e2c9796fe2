// The service level objectives at the top, and the plots of recent orders below the map.

import { addWords, number, onLanguage, t } from "/dashboard/i18n.js";
import { percentile } from "/dashboard/history.js";
import { el, setText } from "/dashboard/dom.js";
import { amount, duration } from "/dashboard/format.js";
import { Plot } from "/dashboard/plot.js";
import { cached } from "/dashboard/request.js";
import { budget, judge, ResponseTimes, targetsOf } from "/dashboard/slo.js";

addWords({
  "slo.assign": ["Assigned within {max}", "Assegnati entro {max}"],
  "slo.pickUp": ["Picked up within {max}", "Ritirati entro {max}"],
  "slo.deliver": ["Delivered within {max}", "Consegnati entro {max}"],
  "slo.api": ["API responds within {max}", "API risponde entro {max}"],
  "slo.kept": ["SLO met: target {target}", "SLO rispettato: obiettivo {target}"],
  "slo.risk": ["SLO at risk: target {target}", "SLO a rischio: obiettivo {target}"],
  "slo.broken": ["SLO violated: target {target}", "SLO violato: obiettivo {target}"],
  "slo.unknown": ["Too few samples", "Ancora pochi dati"],
  "slo.median": ["p50 {time}", "p50 {time}"],
  "slo.times": ["Half took at most {p50} (p50). p95 is {p95}, and p99 is {p99}.", "La metà ha richiesto al più {p50} (p50). Il p95 è {p95} e il p99 è {p99}."],
  "slo.budget": ["{good} of {events} were in time. {left} % of the error budget is left. The burn rate is {long} over {longTime}, and {short} over {shortTime}; at 1, the budget just lasts.",
    "In tempo: {good} su {events}. Resta il {left} % dell’error budget. Il burn rate è {long} in {longTime} e {short} in {shortTime}; a 1, il budget basta appena."],
  "slo.gap": ["Slower than the lower bound", "Più lento del limite inferiore"],
  "slo.gapOf": ["Mean {mean}\nLower bound {bound}", "Media {mean}\nLimite inferiore {bound}"],
  "slo.gapCount": ["Deliveries counted: {count}", "Consegne contate: {count}"],
  "slo.gapSpeed": ["drones fly faster than SPEED_BASE_KMH and TIME_SCALE say", "i droni volano più veloci di SPEED_BASE_KMH e TIME_SCALE"],
  "slo.help": ["What it means: {what}", "Che cosa significa: {what}"],
  "slo.promise": ["The share that was in time during the last {window}. The service level objective (SLO) is {target}; the rest is the error budget.",
    "La quota in tempo nell’arco di {window}. L’obiettivo di servizio (SLO) è il {target}; il resto è l’error budget."],
  "slo.gapHelp": [
    "How much longer the deliveries of the last {min} minutes took, on average, than the lower bound: what no dispatcher could beat on these orders, "
      + "with a drone at every door or the whole fleet in one. So it is the most that is left to gain, and 0 % is out of reach.",
    "Quanto più a lungo sono durate, in media, le consegne degli ultimi {min} minuti rispetto al limite inferiore: ciò che nessuno potrebbe battere con questi "
      + "ordini, con un drone a ogni porta o l’intera flotta in uno. È dunque il massimo che resta da guadagnare, e lo 0 % è irraggiungibile."],
  "history.title": ["Recent orders", "Ordini recenti"],
  "history.note": ["up to an hour; from the orders’ own records", "fino a un’ora; dai dati degli ordini stessi"],
  "history.flow": ["Ordered and delivered per minute", "Ordinati e consegnati al minuto"],
  "history.backlog": ["Waiting for a drone", "In attesa di un drone"],
  "history.assign": ["Time to assign: p50 / p95", "Tempo di assegnazione: p50 / p95"],
  "history.deliver": ["Time to deliver: p50 / p95", "Tempo di consegna: p50 / p95"],
  "history.ago": ["{time} ago", "{time} fa"],
  "history.now": ["now", "ora"],
});

const PLOTS_EVERY_SEC = 5; // each reads all known orders
const TARGETS_EVERY_MS = 10_000; // they change when the gateways restart with other settings
const BUILT_IN_NAME = /^(assigned in|delivered in|within) \d+ m?s$/; // these say no more than the tile's own words

const percent = (value) => `${number(value, String(value).split(".")[1]?.length ?? 0)} %`;

export class Promises {
  /** @param {HTMLElement} strip @param {HTMLElement} plots @param {import("/dashboard/history.js").History} history */
  constructor(strip, plots, history) {
    this.history = history;
    this.responses = new ResponseTimes();
    this.latency = null;
    this.spec = null;
    this.tiles = [];
    this.gap = this.tile("gap");
    strip.append(this.gap.node);
    this.plots = [
      this.plot(plots, "flow", ["a", "b"], "", ["ordered", "delivered"]),
      this.plot(plots, "backlog", ["c"], "", ["backlog"]),
      this.plot(plots, "assign", ["a", "d"], " s", ["assign50", "assign95"]),
      this.plot(plots, "deliver", ["a", "d"], " s", ["deliver50", "deliver95"]),
    ];
    onLanguage(() => this.words());
    this.words();
  }

  /** Makes a tile for each objective that the gateway states. */
  followTargets() {
    const spec = cached("/slo", TARGETS_EVERY_MS);
    if (!spec || JSON.stringify(spec) === JSON.stringify(this.spec)) return;
    this.spec = spec;
    for (const { node } of this.tiles) node.remove();
    this.tiles = targetsOf(spec).map((target) => ({ ...this.tile(target.kind), target }));
    this.gap.node.before(...this.tiles.map(({ node }) => node));
    for (const { name, plot } of this.plots) plot.target = this.tiles.find(({ target }) => target.kind === name)?.target.maxSec ?? null;
    this.words();
  }

  tile(name) {
    const node = el("dl", { class: "tile slo" });
    node.dataset.testid = `slo-${name}`;
    const term = el("dt");
    const label = el("span");
    const ask = el("button", { class: "ask" });
    const help = el("dd", { class: "slo-help" });
    Object.assign(ask, { type: "button", textContent: "?", popoverTargetElement: help });
    help.popover = "auto";
    const helpWords = el("p");
    const figures = el("p", { class: "muted" });
    help.append(helpWords, figures);
    term.append(label, ask);
    const value = el("dd", { class: "slo-value" });
    const more = el("dd", { class: "also muted" });
    const bar = el("dd", { class: "slo-bar" });
    const fill = el("span");
    bar.append(fill);
    bar.setAttribute("aria-hidden", "true"); // the text beside it says the same
    node.append(term, value, more, bar, help);
    return { node, label, ask, helpWords, figures, value, more, fill };
  }

  plot(root, name, lines, unit, series) {
    const figure = el("figure", { class: "plot" });
    figure.dataset.testid = `plot-${name}`;
    const caption = el("figcaption");
    const box = el("div", { class: "plot-box" });
    const marks = [el("span"), el("span"), el("span")];
    figure.append(caption, box, el("div", { class: "plot-axis muted" }, ...marks));
    root.append(figure);
    return { name, caption, plot: new Plot(box, { lines, unit }), series, marks };
  }

  nameOf({ kind, name, maxSec }) {
    const words = t(`slo.${kind}`, { max: duration(maxSec, true) });
    return BUILT_IN_NAME.test(name) ? words : `${words} (${name})`;
  }

  words() {
    this.plottedAt = -Infinity;
    for (const { target, label, ask, helpWords } of [...this.tiles, this.gap]) {
      label.textContent = target ? this.nameOf(target) : t("slo.gap");
      ask.setAttribute("aria-label", t("slo.help", { what: label.textContent }));
      helpWords.textContent = target
        ? t("slo.promise", { target: percent(target.percent), window: duration(this.spec.long_sec) })
        : t("slo.gapHelp", { min: Math.round((this.latency?.window_sec ?? 900) / 60) });
    }
    for (const { name, caption, plot } of this.plots) {
      caption.textContent = t(`history.${name}`);
      plot.svg.setAttribute("aria-label", caption.textContent);
    }
  }

  /** Processes a response of GET /stats. */
  note(stats) {
    this.latency = stats.latency;
    if (Number.isFinite(stats.took_ms)) this.responses.note(stats.now, stats.took_ms);
  }

  /** Shows what was judged last. @param {number} now Unix seconds */
  show(now) {
    for (const tile of this.tiles) this.showTile(tile);
    this.showGap();
    if (Math.abs(now - this.plottedAt) < PLOTS_EVERY_SEC) return;
    this.plottedAt = now;
    const bins = this.history.bins(now);
    const times = [t("history.ago", { time: duration(bins.spanSec) }), duration(bins.spanSec / 2), t("history.now")];
    for (const { name, plot, series, marks } of this.plots) {
      plot.show(series.map((key) => bins[key]), t(`history.${name}`));
      for (const [index, mark] of marks.entries()) setText(mark, times[index]);
    }
  }

  /** How far the mean time to deliver is above its lower bound, see docs/fleet/dispatch-simulation.md. */
  showGap() {
    const { node, value, more, figures } = this.gap;
    const { gap = null, count = 0, mean_sec: mean, lower_bound_sec: bound } = this.latency?.bound ?? {};
    const known = count > 0 ? t("slo.gapOf", { mean: duration(mean), bound: duration(bound) }) : t("slo.unknown");
    setText(value, gap === null ? "–" : `+${amount(gap * 100, " %")}`);
    setText(more, gap === null && count > 0 && mean < bound ? t("slo.gapSpeed") : known);
    setText(figures, t("slo.gapCount", { count }));
    node.dataset.gap = gap ?? "";
  }

  /** Judges the objectives. Returns the targets that are broken. @param {number} now Unix seconds */
  judge(now) {
    this.followTargets();
    for (const tile of this.tiles) tile.sum = this.budgetOf(tile.target, now);
    return this.tiles.filter(({ sum }) => sum.verdict === "broken").map(({ target }) => target);
  }

  budgetOf(target, now) {
    const judged = target.kind === "api" ? this.responses.judged(target) : [...this.history.facts.values()].map((fact) => judge(fact, target, now)).filter(Boolean);
    return budget(judged, target, this.spec, now);
  }

  /** The times in seconds that half, 95 % and 99 % did not exceed. */
  percentiles({ kind, figures }) {
    if (kind !== "api") return ["p50_sec", "p95_sec", "p99_sec"].map((name) => this.latency?.[figures]?.[name] ?? NaN);
    const own = this.responses.all.map(({ ms }) => ms / 1000);
    return [0.5, 0.95, 0.99].map((share) => percentile(own, share) ?? NaN);
  }

  showTile({ target, sum, node, figures, value, more, fill }) {
    const times = this.percentiles(target);
    const [p50, p95, p99] = times.map((time) => duration(time));
    const left = Math.round(Math.max(0, sum.left) * 100);
    // Rounded down, and as exact as the target, so that a violated objective never shows the target's figure.
    const step = 10 ** (String(target.percent).split(".")[1]?.length ?? 0);
    setText(value, sum.events ? percent(Math.floor((100 * step * sum.good) / sum.events) / step) : "–");
    const hasTimes = Number.isFinite(times[0]);
    setText(more, [t(`slo.${sum.verdict}`, { target: percent(target.percent) }), hasTimes ? t("slo.median", { time: p50 }) : ""].join("\n"));
    node.dataset.verdict = sum.verdict;
    const burns = { long: number(sum.long, 1), short: number(sum.short, 1), longTime: duration(this.spec.long_sec), shortTime: duration(this.spec.short_sec) };
    setText(figures, [t("slo.budget", { ...sum, ...burns, left }), hasTimes ? t("slo.times", { p50, p95, p99 }) : ""].join(" "));
    fill.style.width = `${sum.verdict === "unknown" ? 0 : left}%`;
  }
}
