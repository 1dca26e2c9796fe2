// Judges the objectives of GET /slo by the rules of `dronedispatch slo` (docs/operations/slo.md), for the orders that this page knows.

const MILLION = 1_000_000;
const RESPONSES_MAX = 7200; // of GET /stats, two a second
const NOT_OURS = new Set(["out_of_area", "out_of_range", "no_fly_zone", "made_up"]);
/** For each `until`: the page's name for it, its figures in GET /stats, and the times of an order that show that it was reached. */
const STATES = {
  assigned: { kind: "assign", figures: "assign", times: ["assigned", "pickedUp", "delivered"] },
  picked_up: { kind: "pickUp", figures: "pick_up", times: ["pickedUp", "delivered"] },
  delivered: { kind: "deliver", figures: "deliver", times: ["delivered"] },
};

function coversStats({ of, max_ms: maxMs, method = "GET", path = "*" }) {
  const matches = path.endsWith("*") ? "/stats".startsWith(path.replace(/\*+$/, "")) : path === "/stats";
  return of === "requests" && maxMs && method === "GET" && matches;
}

/** What the page can judge: all objectives about orders, and the first time limit that covers its own requests. */
export function targetsOf({ objectives }) {
  const own = objectives.find(coversStats);
  return [...objectives.filter(({ of }) => of === "orders"), ...(own ? [own] : [])].map((objective) => ({
    ...(STATES[objective.until] ?? { kind: "api" }),
    name: objective.name,
    maxSec: objective.max_ms / 1000,
    percent: objective.target_percent,
  }));
}

/**
 * When it was clear whether the order met the target (Unix seconds), and the result; null while it is open, or when it does not count.
 * @param {import("/dashboard/history.js").Fact} fact
 */
export function judge(fact, { times, maxSec }, now) {
  const due = fact.at + maxSec;
  const reached = times.map((time) => fact[time]).find(Number.isFinite);
  if (reached !== undefined) return { at: reached, good: reached <= due };
  if (NOT_OURS.has(fact.reason)) return null;
  if (fact.status === "cancelled" && fact.ended <= due) return null;
  if (fact.status === "failed" && fact.ended <= due) return { at: fact.ended, good: false };
  return now > due ? { at: due, good: false } : null;
}

/** Budget, burn rate and result of the judged orders or responses. @param {{at: number, good: boolean}[]} judged @param {any} spec GET /slo */
export function budget(judged, { percent }, spec, now) {
  // Whole numbers, so that the verdict changes at the same event as on the command line.
  const allowed = Math.max(1, Math.round((100 - percent) * 10_000));
  const window = (sec) => {
    const inside = judged.filter(({ at }) => at > now - sec);
    const bad = inside.filter(({ good }) => !good).length;
    return { events: inside.length, bad, burn: inside.length ? (bad * MILLION) / (inside.length * allowed) : 0 };
  };
  const long = window(spec.long_sec);
  const short = window(spec.short_sec);
  const left = 1 - long.burn;
  let verdict = "kept";
  if (long.events < spec.min_events) verdict = "unknown";
  else if (left < 0) verdict = "broken";
  else if (left * 100 < spec.risk_budget_percent || Math.min(long.burn, short.burn) >= spec.burn_limit) verdict = "risk";
  return { events: long.events, good: long.events - long.bad, left, long: long.burn, short: short.burn, verdict };
}

/** The gateway's times for this page's requests. The browser's own would blame the API for a slow laptop. */
export class ResponseTimes {
  constructor() {
    /** @type {{at: number, ms: number}[]} */
    this.all = [];
  }

  note(at, ms) {
    this.all.push({ at, ms });
    if (this.all.length > RESPONSES_MAX) this.all.shift();
  }

  judged({ maxSec }) {
    return this.all.map(({ at, ms }) => ({ at, good: ms / 1000 <= maxSec }));
  }
}
