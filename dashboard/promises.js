// The service level objectives at the top, and the plots of the last hour below the map.

import { addWords, number, onLanguage, t, translate } from "/dashboard/i18n.js";
import { percentile } from "/dashboard/history.js";
import { el, setText } from "/dashboard/dom.js";
import { amount, duration } from "/dashboard/format.js";
import { Plot } from "/dashboard/plot.js";
import { cached } from "/dashboard/request.js";
import { Answers, budget, judge, targetsOf } from "/dashboard/slo.js";

addWords({
  "slo.assign": ["Assigned within {max}", "Assegnati entro {max}"],
  "slo.pickUp": ["Picked up within {max}", "Ritirati entro {max}"],
  "slo.deliver": ["Delivered within {max}", "Consegnati entro {max}"],
  "slo.api": ["API answers within {max}", "API risponde entro {max}"],
  "slo.kept": ["Kept: the target is {target}", "Mantenuta: obiettivo {target}"],
  "slo.risk": ["At risk: the target is {target}", "A rischio: obiettivo {target}"],
  "slo.broken": ["Broken: the target is {target}", "Violata: obiettivo {target}"],
  "slo.unknown": ["Too few to judge yet", "Ancora pochi dati"],
  "slo.half": ["Half within {time}", "Metà entro {time}"],
  "slo.times": ["Half took at most {p50}, 95 % at most {p95}, and 99 % at most {p99}.", "La metà ha richiesto al più {p50}, il 95 % al più {p95} e il 99 % al più {p99}."],
  "slo.budget": ["{good} of {events} were in time. {left} % of the error budget is left. It was spent at {long} times the allowed rate over {longTime}, and {short} times over {shortTime}.",
    "In tempo: {good} su {events}. Resta il {left} % del margine d’errore, consumato a {long} volte il ritmo ammesso in {longTime} e a {short} volte in {shortTime}."],
  "slo.gap": ["Above the best possible", "Oltre il minimo possibile"],
  "slo.gapOf": ["{mean} on average\n{bound} at best", "In media {mean}\nAl meglio {bound}"],
  "slo.gapCount": ["Deliveries counted: {count}", "Consegne contate: {count}"],
  "slo.gapSpeed": ["drones fly faster than SPEED_BASE_KMH and TIME_SCALE say", "i droni volano più veloci di SPEED_BASE_KMH e TIME_SCALE"],
  "slo.help": ["What it means: {what}", "Che cosa significa: {what}"],
  "slo.promise": ["The share that was in time during the last {window}. The promise is {target}; the rest is the error budget.",
    "La quota in tempo nell’arco di {window}. La promessa è il {target}; il resto è il margine d’errore."],
  "slo.gapHelp": [
    "How much longer the deliveries of the last {min} minutes took, on average, than the lower bound: what no dispatcher could beat on these orders, "
      + "with a drone at every door or the whole fleet in one. So it is the most that is left to gain, and 0 % is out of reach.",
    "Quanto più a lungo sono durate, in media, le consegne degli ultimi {min} minuti rispetto al limite inferiore: ciò che nessuno potrebbe battere con questi "
      + "ordini, con un drone a ogni porta o l’intera flotta in uno. È dunque il massimo che resta da guadagnare, e lo 0 % è irraggiungibile."],
  "history.title": ["The last hour", "L’ultima ora"],
  "history.note": ["per minute; from the orders’ own records", "al minuto; dai dati degli ordini stessi"],
  "history.flow": ["Ordered and delivered per minute", "Ordinati e consegnati al minuto"],
  "history.backlog": ["Waiting for a drone", "In attesa di un drone"],
  "history.assign": ["Assigned within: half / 95 %", "Assegnati entro: metà / 95 %"],
  "history.deliver": ["Delivered within: half / 95 %", "Consegnati entro: metà / 95 %"],
  "history.ago": ["60 min ago", "60 min fa"],
  "history.half": ["30 min", "30 min"],
  "history.now": ["now", "ora"],
});

const PLOTS_EVERY_SEC = 5; // they have a point for each minute
const TARGETS_EVERY_MS = 10_000; // they change when the gateways restart with other settings
const BUILT_IN_NAME = /^(assigned in|delivered in|within) \d+ m?s$/; // these say no more than the tile's own words

const percent = (value) => `${number(value, String(value).split(".")[1]?.length ?? 0)} %`;

export class Promises {
  /** @param {HTMLElement} strip @param {HTMLElement} plots @param {import("/dashboard/history.js").History} history */
  constructor(strip, plots, history) {
    this.history = history;
    this.answers = new Answers();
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
    const axis = el("div", { class: "plot-axis muted" });
    for (const key of ["history.ago", "history.half", "history.now"]) {
      const mark = el("span");
      mark.dataset.i18n = key;
      axis.append(mark);
    }
    figure.append(caption, box, axis);
    root.append(figure);
    return { name, caption, plot: new Plot(box, { lines, unit }), series, root: figure };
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
    for (const { name, caption, plot, root } of this.plots) {
      caption.textContent = t(`history.${name}`);
      plot.svg.setAttribute("aria-label", caption.textContent);
      translate(root);
    }
  }

  /** Processes an answer of GET /stats. */
  note(stats) {
    this.latency = stats.latency;
    if (Number.isFinite(stats.answered_in_ms)) this.answers.note(stats.now, stats.answered_in_ms);
  }

  /** Shows what was judged last. @param {number} now Unix seconds */
  show(now) {
    for (const tile of this.tiles) this.showTile(tile);
    this.showGap();
    if (Math.abs(now - this.plottedAt) < PLOTS_EVERY_SEC) return;
    this.plottedAt = now;
    const bins = this.history.bins(now);
    for (const { name, plot, series } of this.plots) plot.show(series.map((key) => bins[key]), t(`history.${name}`));
  }

  /** How far the mean time to deliver is above its lower bound, see docs/fleet/dispatch.md. */
  showGap() {
    const { node, value, more, figures } = this.gap;
    const { gap = null, count = 0, mean_sec: mean, lower_bound_sec: bound } = this.latency?.bound ?? {};
    const known = count > 0 ? t("slo.gapOf", { mean: duration(mean), bound: duration(bound) }) : t("slo.unknown");
    setText(value, gap === null ? "–" : `+${amount(gap * 100, " %")}`);
    setText(more, gap === null && count > 0 && mean < bound ? t("slo.gapSpeed") : known);
    setText(figures, t("slo.gapCount", { count }));
    node.dataset.gap = gap ?? "";
  }

  /** Judges the promises. Returns the targets that are broken. @param {number} now Unix seconds */
  judge(now) {
    this.followTargets();
    for (const tile of this.tiles) tile.sum = this.budgetOf(tile.target, now);
    return this.tiles.filter(({ sum }) => sum.verdict === "broken").map(({ target }) => target);
  }

  budgetOf(target, now) {
    const judged = target.kind === "api" ? this.answers.judged(target) : [...this.history.facts.values()].map((fact) => judge(fact, target, now)).filter(Boolean);
    return budget(judged, target, this.spec, now);
  }

  /** The times in seconds that half, 95 % and 99 % did not exceed. */
  percentiles({ kind, figures }) {
    if (kind !== "api") return ["p50_sec", "p95_sec", "p99_sec"].map((name) => this.latency?.[figures]?.[name] ?? NaN);
    const own = this.answers.all.map(({ ms }) => ms / 1000);
    return [0.5, 0.95, 0.99].map((share) => percentile(own, share) ?? NaN);
  }

  showTile({ target, sum, node, figures, value, more, fill }) {
    const times = this.percentiles(target);
    const [p50, p95, p99] = times.map((time) => duration(time));
    const left = Math.round(Math.max(0, sum.left) * 100);
    // Rounded down, and as exact as the target, so that a broken promise never shows the target's figure.
    const step = 10 ** (String(target.percent).split(".")[1]?.length ?? 0);
    setText(value, sum.events ? percent(Math.floor((100 * step * sum.good) / sum.events) / step) : "–");
    const hasTimes = Number.isFinite(times[0]);
    setText(more, [t(`slo.${sum.verdict}`, { target: percent(target.percent) }), hasTimes ? t("slo.half", { time: p50 }) : ""].join("\n"));
    node.dataset.verdict = sum.verdict;
    const burns = { long: number(sum.long, 1), short: number(sum.short, 1), longTime: duration(this.spec.long_sec), shortTime: duration(this.spec.short_sec) };
    setText(figures, [t("slo.budget", { ...sum, ...burns, left }), hasTimes ? t("slo.times", { p50, p95, p99 }) : ""].join(" "));
    fill.style.width = `${sum.verdict === "unknown" ? 0 : left}%`;
  }
}
