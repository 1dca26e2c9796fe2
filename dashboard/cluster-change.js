// A change of the ring: its phase, its progress, what it waits for, and the phases that it has passed.

import { byId, el, setAttribute, setText } from "/dashboard/dom.js";
import { age, amount, clock, count } from "/dashboard/format.js";
import { t, translate, wordOr } from "/dashboard/i18n.js";

const STEPS = ["before", "copying", "joint", "after"];

/** The name of a phase. Unknown ones are shown as they are. */
export const phaseName = (phase) => wordOr("phase", phase);

/** The share of the keys that a change has copied, from 0 to 1. */
export function copiedShare({ phase, keys_copied: copied, keys_left: left }) {
  if (phase === "joint") return 1;
  return Number.isFinite(left) && copied + left > 0 ? copied / (copied + left) : 0;
}

function stepOf({ phase, last_change: end }) {
  if (phase !== "settled") return phase;
  return end === "completed" ? "after" : "before";
}

/** The nodes that get another availability zone, or their first; empty if there are none. */
function zonesText(zones, nextZones) {
  const [now, next] = [new Map(Object.entries(zones)), Object.entries(nextZones)];
  if (next.length === 0) return now.size ? t("change.noZones") : "";
  const assigned = next.flatMap(([zone, names]) => {
    const added = names.filter((name) => !now.get(zone)?.includes(name));
    return added.length ? `${zone} (${added.join(", ")})` : [];
  });
  return assigned.length ? t("change.zones", { zones: assigned.join(", ") }) : "";
}

/** Who joins and who leaves, and the number of copies and the zones if those change. */
function summary({ nodes, rf, next_rf: nextRf, zones, next_zones: nextZones }) {
  const replaced = new Set(nodes.map((node) => node.replaces));
  const parts = nodes.flatMap(({ name, role, replaces }) => {
    if (role === "joining") return t(replaces ? "change.replaces" : "change.joins", { name, old: replaces });
    return role === "leaving" && !replaced.has(name) ? t("change.leaves", { name }) : [];
  });
  if (nextRf && nextRf !== rf) parts.push(t("change.rf", { from: rf, to: nextRf }));
  if (nextZones) parts.push(zonesText(zones, nextZones));
  return parts.filter(Boolean).join(", ");
}

function progressText(change) {
  const { phase, keys_copied: copied, keys_left: left, seconds_left: seconds } = change;
  if (phase === "joint") return t("change.checking");
  if (phase === "settled") {
    return [change.last_change && t(`change.${change.last_change}`), change.tidying && t("change.tidying")].filter(Boolean).join(" ");
  }
  if (!Number.isFinite(left)) return t("change.counting");
  const time = seconds > 0 && !change.waiting_for ? ` ${t("change.time", { time: age(seconds) })}` : "";
  return t("change.keys", { copied: count(copied ?? 0), left: count(left) }) + time;
}

function span(ms) {
  if (ms < 1000) return amount(Math.max(0, ms), " ms");
  return ms < 120_000 ? amount(ms / 1000, " s", 1) : age(ms / 1000);
}

/** The phases that kvfront has seen, as [phase, text]. It may miss a document, but no change completes without a joint phase. */
function passed({ phases = [], last_change: end }) {
  return phases.flatMap(({ phase, number, at_ms: at }, place) => {
    const [before, next] = [phases[place - 1], phases[place + 1]];
    const words = { time: clock(at / 1000), phase: phaseName(phase), span: next && span(next.at_ms - at) };
    const entry = [phase, t(next?.number === number + 1 ? "change.lasted" : "change.since", words)];
    const hasMissedJoint = phase === "settled" && end === "completed" && before?.phase !== "joint";
    return hasMissedJoint ? [["joint", t("change.unseen")], entry] : [entry];
  });
}

export class ChangePanel {
  constructor() {
    this.root = byId("change");
    this.steps = STEPS.map((step) =>
      el("li", { "data-step": step }, el("strong", { "data-i18n": `change.${step}` }), el("span", { "data-i18n": `change.${step}.about` })),
    );
    byId("change-steps").append(...this.steps);
    translate(this.root);
    /** kvfront's status of the ring. etcd has none. */
    this.change = null;
    /** The row of `/chaos` whose `join` or `leave` is under way or has failed. */
    this.asked = null;
  }

  update(change, services) {
    this.change = change ?? null;
    this.asked = services.find(({ task }) => task && task.state !== "done") ?? null;
    this.show();
  }

  /** Draws the last state, also after a change of language. */
  show() {
    const { change, asked } = this;
    this.root.hidden = !change || (change.number === 1 && !asked);
    if (!change) return;
    const isPreparing = change.phase === "settled" && asked?.task.action === "join" && asked.task.state === "running";
    const step = isPreparing ? "before" : stepOf(change);
    setAttribute(this.root, "data-phase", change.phase);
    for (const item of this.steps) setAttribute(item, "aria-current", item.dataset.step === step ? "step" : "false");
    setText(byId("change-summary"), summary(change));
    // Screen readers announce the phase, not each figure.
    setText(byId("change-phase"), phaseName(change.phase));
    const practice = () => t("change.practice", { name: asked.name, count: asked.task.practice_keys });
    setText(byId("change-text"), isPreparing ? practice() : progressText(change));
    this.showBar();
    this.showObstacle();
    this.showLog(isPreparing ? [] : passed(change));
  }

  showBar() {
    const bar = byId("change-bar");
    bar.hidden = this.change.phase === "settled";
    bar.value = copiedShare(this.change);
  }

  /** The usual cause is in the page's language; the server explains the others in English. */
  showObstacle() {
    const { waiting_for: reason, nodes } = this.change;
    const { name, task } = this.asked ?? {};
    const silent = nodes.filter((node) => node.role === "joining" && !node.up).map((node) => node.name);
    let [own, english] = ["", ""];
    if (silent.length > 0) own = `${t("change.waits")} ${t("change.silent", { names: silent.join(", ") })}`;
    else if (reason) [own, english] = [t("change.waits"), reason];
    else if (task?.error) [own, english] = [t("change.failed", { name, action: t(`action.${task.action}`) }), task.error];
    byId("change-obstacle").hidden = !own;
    setText(byId("change-waits"), own);
    setText(byId("change-reason"), english);
  }

  showLog(entries) {
    const log = byId("change-log");
    log.parentElement.hidden = entries.length === 0;
    if (log.textContent === entries.map(([, text]) => text).join("")) return;
    log.replaceChildren(...entries.map(([phase, text]) => el("li", { "data-phase": phase }, text)));
  }
}
