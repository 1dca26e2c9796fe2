// Rates of the servers' counters, as averages over the last seconds, and the delays that they report.

const SPAN_MS = 10_000;
const SPAN_MIN_MS = 500;
const SHARE_SPAN_MS = 4000; // shorter, so that a part is green soon after its last error
const DELAY_SPAN_MS = 2500; // longer than the interval of lb's health checks
const SLOW_MS = 250;

export class Rates {
  constructor() {
    /** @type {Map<string, {source: unknown, samples: {at: number, value: number}[]}>} */
    this.counters = new Map();
  }

  /**
   * Records the counters of one response. A counter that is missing, has fallen or has another source begins anew.
   * @param {Record<string, number | null | undefined>} values
   */
  add(values, source = null) {
    const at = performance.now();
    const known = this.counters;
    this.counters = new Map();
    for (const [name, value] of Object.entries(values)) {
      if (!Number.isFinite(value)) continue;
      const old = known.get(name);
      const samples = old?.source === source && old.samples.at(-1).value <= value ? old.samples : [];
      samples.push({ at, value });
      while (samples.length > 2 && at - samples[1].at >= SPAN_MS) samples.shift();
      this.counters.set(name, { source, samples });
    }
  }

  /** Per second; NaN until it has been measured. */
  of(name, spanMs = SPAN_MS) {
    const samples = this.counters.get(name)?.samples ?? [];
    const last = samples.at(-1);
    const first = samples.findLast(({ at }) => last.at - at >= spanMs) ?? samples[0];
    if (!first || last.at - first.at < SPAN_MIN_MS) return Number.NaN;
    return (1000 * (last.value - first.value)) / (last.at - first.at);
  }

  /** The mean time of what the counter `count` counts; NaN if nothing happened. */
  meanMs(seconds, count) {
    return (1000 * this.of(seconds)) / this.of(count);
  }

  /** The share of `all` that has failed lately; NaN if nothing happened. A request is counted before its failure. */
  share(failed, all) {
    return Math.min(1, this.of(failed, SHARE_SPAN_MS) / this.of(all, SHARE_SPAN_MS));
  }
}

/** Finds the round trips that stay slow. A single one may be the fault of a busy machine. */
export class Delays {
  constructor() {
    /** @type {Map<string, number>} */
    this.slowSince = new Map();
  }

  /** @param {Record<string, number | undefined>} roundTrips in milliseconds */
  add(roundTrips) {
    const slow = Object.keys(roundTrips).filter((name) => roundTrips[name] >= SLOW_MS);
    this.slowSince = new Map(slow.map((name) => [name, this.slowSince.get(name) ?? performance.now()]));
  }

  isSlow(name) {
    return performance.now() - this.slowSince.get(name) >= DELAY_SPAN_MS;
  }
}
