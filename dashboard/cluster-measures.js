// What the cluster view remembers from one response to the next: rates, lasting delays, and the parts that it has seen.

import { Delays, Rates } from "/dashboard/cluster-rates.js";

/** After an outage of the KV or the loss of a kvfront, until heartbeats and reports are current again. */
const RECOVERY_MS = 5000;

/** An order with a 4xx response has not failed: the system has rejected it on purpose. */
function orderCounters({ orders, order_seconds: seconds }) {
  if (!orders) return {};
  return {
    orders: Object.values(orders).reduce((sum, count) => sum + count, 0),
    "order seconds": seconds,
    "accepted orders": orders["2xx"],
    "failed orders": orders["5xx"] + orders.other,
  };
}

export class Measures {
  rates = { kv: new Rates(), node: new Rates(), lb: new Rates(), bus: new Rates(), kvfront: new Rates() };
  delays = { gateway: new Delays(), bus: new Delays(), kvfront: new Delays() };
  /** @type {string[]} */
  gatewayAddresses = [];
  kvfrontCount = 1;
  #silentKvfronts = 0;
  #kvFailedMs = Number.NEGATIVE_INFINITY;

  /** @param {object | null} says lb's counters @param {boolean} isCompose */
  noteLb(says, isCompose) {
    const backends = Object.entries(says?.backends ?? {});
    const counters = backends.flatMap(([address, metrics]) =>
      Object.entries(metrics).map(([name, value]) => [`${name} ${address}`, value]),
    );
    const totals = { count: says?.upstream_count, seconds: says?.upstream_seconds };
    this.rates.lb.add({ ...Object.fromEntries(counters), ...orderCounters(says ?? {}), ...totals });
    const checks = backends.map(([address, metrics]) => [address, 1000 * metrics.check_seconds]);
    this.delays.gateway.add(Object.fromEntries(checks));
    if (!says) return;
    // Compose removes a stopped gateway from DNS, and lb forgets it. It stays here until another address takes its place.
    const [known, listed] = [this.gatewayAddresses, Object.keys(says.backends)];
    const gone = isCompose ? known.filter((address) => !listed.includes(address)) : [];
    this.gatewayAddresses = [...listed, ...gone.slice(0, Math.max(0, known.length - listed.length))].sort();
  }

  /** @param {object | null} probes the response of `/cluster/probes` */
  noteProbes(probes) {
    const kvfronts = probes?.kvfronts ?? [];
    this.kvfrontCount = kvfronts.length || this.kvfrontCount;
    const silent = kvfronts.filter(({ error }) => error).length;
    if (silent > this.#silentKvfronts) this.noteKvFailure();
    this.#silentKvfronts = silent;
    const counters = kvfronts.flatMap(({ operations, figures }, place) => [
      [`all ${place}`, operations],
      [`failed ${place}`, figures?.failed_operations],
      [`seconds ${place}`, figures?.operation_seconds],
    ]);
    this.rates.kvfront.add(Object.fromEntries(counters));
    this.delays.kvfront.add({ ...kvfronts.map(({ figures }) => figures?.round_trip_ms) });
    this.delays.bus.add({ bus: probes?.bus_round_trip_ms });
  }

  noteKvFailure() {
    this.#kvFailedMs = performance.now();
  }

  get isRecovering() {
    return performance.now() - this.#kvFailedMs < RECOVERY_MS;
  }
}
