// One guided experiment for each concept of the store. They follow docs/learn/break-it.md.
//
// Copies are inspected with `journeyOf`, which is no read and repairs nothing. Where copies must stay different, the key's spare is
// stopped: its hint is then out of reach, and anti-entropy skips keys with a node that is down.

import "/dashboard/experiments-concepts-words.js";
import { journeyOf } from "/dashboard/cluster-journey.js";
import { copyOf, insist, pause, shownAway, wholeAgain } from "/dashboard/experiments.js";
import { NODE, withNode, withoutNode } from "/dashboard/experiments-ring.js";
import { copiesTable, homesOf, homesTable } from "/dashboard/experiments-tables.js";
import { request } from "/dashboard/request.js";

const PREFIX = "chaos:learn:"; // the gateway adds it
const FRUITS = ["apple", "banana", "cherry", "fig", "lemon", "mango"];
const UNSENT_MS = 1500; // kvfront drops a message that it could not send within a second

const send = (op, key, fields) => request("/chaos/kv", { body: { op, key, ...fields }, headers: { "X-Chaos": "1" } });
const inspect = (key) => journeyOf(PREFIX + key);

/** Retries, because a node that has just started does not vote yet. */
const kv = (run, op, fields, key = run.key) => run.until(() => send(op, key, fields));

/** Waits until the copies satisfy `holds`, which gets the first home's, the second home's and the spare's. Returns them as a table. */
function copies(run, holds) {
  return run.until(async () => {
    const { nodes } = await inspect(run.key);
    return holds(...nodes) && copiesTable(nodes);
  });
}

const homesHave = (run, value) =>
  copies(run, (first, second, spare) => [first, second].every((copy) => copy.has === "newest" && copy.value === value) && !spare.hint_for);

/** Chooses the run's key, and finds its nodes. */
async function choose(run, key) {
  const { nodes, homes } = await run.until(() => inspect(key));
  insist(homes === 2 && nodes.length === 3, "exp.needsThree");
  await run.until(async () => {
    insist((await inspect(key)).nodes.every((copy) => copy.has !== "unknown"), "exp.needsThree");
    return true;
  });
  [run.first, run.second, run.spare] = nodes.map(({ name }) => name);
  run.key = key;
  run.follow(PREFIX + key);
}

const begin = (key, value) => async (run) => {
  await choose(run, key);
  await kv(run, "put", { value });
  return homesHave(run, value);
};

async function stop(run, node) {
  run.mend.push([node, "start"]);
  await run.do(node, "stop");
  await run.until(async () => copyOf(await inspect(run.key), node).has === "unknown");
  await shownAway(run, node);
}

async function start(run, node) {
  // Otherwise the node could still receive the write that it is meant to miss.
  await pause(UNSENT_MS);
  await run.do(node, "start");
  await wholeAgain(run, node);
}

const read = (expected) => async (run) => {
  const { value } = await kv(run, "get");
  insist(value === expected, "exp.unexpected", { response: value });
};

async function writeWithoutSecond(run) {
  await stop(run, run.second);
  await kv(run, "put", { value: "new" });
}

async function inspectFruits() {
  const journeys = [];
  for (const key of FRUITS) journeys.push({ ...(await inspect(key)), key: PREFIX + key });
  return journeys;
}

const hashing = [
  withoutNode,
  async (run) => {
    for (const key of FRUITS) await kv(run, "put", { value: key }, key);
    run.before = await run.until(async () => {
      const journeys = await inspectFruits();
      return journeys.every(({ phase }) => phase === "settled") && journeys;
    });
    return homesTable(run.before);
  },
  withNode,
  async (run) => {
    const isHome = (journey) => journey.phase === "settled" && homesOf(journey).every((name) => copyOf(journey, name).has === "newest");
    run.after = await run.until(async () => {
      const journeys = await inspectFruits();
      return journeys.every(isHome) && journeys;
    });
    return homesTable(run.after, NODE);
  },
  (run) => {
    const gained = run.after.flatMap((journey, index) => homesOf(journey).filter((name) => !homesOf(run.before[index]).includes(name)));
    insist(gained.length > 0 && gained.every((name) => name === NODE), "exp.unexpected", { response: gained.join(", ") });
    return ["exp.moved", { count: gained.length, all: run.after.flatMap(homesOf).length }];
  },
  withoutNode,
];

const lww = [
  async (run) => {
    await choose(run, "owner");
    await stop(run, run.spare);
    await stop(run, run.second);
    await kv(run, "put_one", { value: "ann" });
  },
  async (run) => {
    await start(run, run.second);
    await stop(run, run.first);
    await kv(run, "put_one", { value: "bob" });
  },
  async (run) => {
    await start(run, run.first);
    return copies(run, (first, second) => first.value === "ann" && second.value === "bob");
  },
  read("bob"),
  (run) => homesHave(run, "bob"),
  (run) => start(run, run.spare),
];

const readRepair = [
  begin("menu", "old"),
  writeWithoutSecond,
  async (run) => {
    await stop(run, run.spare);
    await start(run, run.second);
    return copies(run, (first, second) => first.value === "new" && second.value === "old");
  },
  read("new"),
  (run) => homesHave(run, "new"),
  (run) => start(run, run.spare),
];

const handoff = [
  begin("status", "old"),
  writeWithoutSecond,
  (run) => copies(run, (_first, _second, spare) => spare.value === "new" && spare.hint_for),
  (run) => start(run, run.second),
  (run) => copies(run, (first, second, spare) => first.value === "new" && second.value === "new" && spare.has === "absent"),
];

const cas = [
  begin("seat", "free"),
  async (run) => {
    const names = ["ann", "bob"];
    const responses = await Promise.all(names.map((value) => kv(run, "cas", { old: "free", value })));
    // A winner whose response was lost finds its own name when it retries.
    run.seen = responses.map(({ ok, current }, index) => (ok ? names[index] : current));
  },
  ({ seen }) => {
    insist(seen[0] === seen[1], "exp.unexpected", { response: seen.join(", ") });
    return ["exp.winner", { name: seen[0] }];
  },
  (run) => homesHave(run, run.seen[0]),
];

const acquire = (run, owner) =>
  run.until(async () => {
    const { ok, fence } = await send("lock", run.key, { value: owner });
    return ok && fence;
  });

const locks = [
  async (run) => {
    await choose(run, "report");
    // On a stalled machine, the lock may expire before Bob asks for it.
    await run.until(async () => {
      run.ann = await acquire(run, "ann");
      return (await send("lock", run.key, { value: "bob" })).owner === "ann";
    });
    return ["exp.fence", { fence: String(run.ann) }];
  },
  async (run) => {
    await kv(run, "put", { value: "ann", fence: run.ann });
    return homesHave(run, "ann");
  },
  async (run) => {
    run.bob = await acquire(run, "bob");
    await kv(run, "put", { value: "bob", fence: run.bob });
    return ["exp.fence", { fence: String(run.bob) }];
  },
  async (run) => {
    const response = await kv(run, "put", { value: "ann", fence: run.ann });
    insist(!response.ok, "exp.unexpected", { response: JSON.stringify(response) });
  },
  (run) => homesHave(run, "bob"),
];

/** Like `EXPERIMENTS`. `source` is the file to read. */
export const CONCEPT_EXPERIMENTS = [
  { id: "hashing", steps: hashing, source: "kvfront/src/ring/consistent_hashing.rs" },
  { id: "lww", steps: lww, source: "libs/kv/register/src/command/lww.rs" },
  { id: "readRepair", steps: readRepair, source: "libs/kv/register/src/paxos/proposer/read_repair.rs" },
  { id: "handoff", steps: handoff, source: "libs/kv/register/src/repair/hinted_handoff.rs" },
  { id: "cas", steps: cas, source: "libs/kv/register/src/command/cas.rs" },
  { id: "locks", steps: locks, source: "libs/kv/register/src/command/lock.rs" },
];
