// The guided experiments that change the ring: a fourth node joins, and leaves again. Their steps wait patiently, because a
// viewer may stop or pause a node meanwhile.

import { journeyOf } from "/dashboard/cluster-journey.js";
import { atOnce, copyOf, Failed, insist, unharmed } from "/dashboard/experiments.js";
import { request } from "/dashboard/request.js";

export const NODE = "kvstore_d";
const CHANGE_WITHIN_MS = 600_000;
const PRACTICE_PREFIX = "chaos:practice:";
const KEYS_TRIED = 64; // until one lives on the new node, which is a home of about half of them

const ringNow = async () => (await request("/cluster")).kv.says?.change;
const roleIn = (ring) => ring.nodes.find(({ name }) => name === NODE)?.role;
const rowOf = async (run) => (await run.services()).find(({ name }) => name === NODE);

/** Waits for a status that is not older than the last one: gateways and kvfronts may lag behind each other. */
function ringBecomes(run, holds) {
  return run.until(async () => {
    const ring = await ringNow();
    if (!ring || ring.number < (run.ring?.number ?? 0)) return false;
    run.ring = ring;
    return holds(ring);
  }, CHANGE_WITHIN_MS);
}

const settled = (run) => ringBecomes(run, ({ phase }) => phase === "settled");

/** Waits for the end of the last `join` or `leave`, and fails with it. Returns the node's row, if it still exists. */
async function taskEnds(run) {
  let row;
  await run.until(async () => {
    row = await rowOf(run);
    return row?.task?.state !== "running";
  }, CHANGE_WITHIN_MS);
  if (row?.task?.error) throw new Error(row.task.error);
  return row;
}

/** Waits until the change that follows `run.ring` has begun. It may be over by then. */
async function changeBegins(run) {
  const { number } = run.ring;
  let error;
  await ringBecomes(run, async (ring) => {
    error = (await rowOf(run))?.task?.error;
    return ring.number > number || error;
  });
  if (error) throw new Error(error);
}

async function changeEnds(run, role) {
  await settled(run);
  insist(roleIn(run.ring) === role, "exp.stays");
}

async function startNode(run) {
  await run.act(NODE, "join");
  const row = await taskEnds(run);
  insist(row, "exp.stays");
  return ["exp.practice", { count: row.task.practice_keys }];
}

async function orderWhileCopying(run) {
  await changeBegins(run);
  await run.order();
}

export async function withoutNode(run) {
  await ringBecomes(run, () => true);
  const wasThere = await rowOf(run);
  if (wasThere) {
    await run.act(NODE, "leave");
    await taskEnds(run);
  }
  await ringBecomes(run, (ring) => ring.phase === "settled" && !(wasThere && roleIn(ring)));
}

export async function withNode(run) {
  await settled(run);
  if (roleIn(run.ring)) return;
  await startNode(run);
  await changeBegins(run);
  await changeEnds(run, "member");
}

async function keyHasMoved(run) {
  for (let number = 0; number < KEYS_TRIED; number += 1) {
    const key = `${PRACTICE_PREFIX}${number}`;
    if (copyOf(await journeyOf(key), NODE)?.role !== "home") continue;
    run.follow(key);
    return run.until(async () => copyOf(await journeyOf(key), NODE).has === "newest", CHANGE_WITHIN_MS);
  }
  throw new Failed("exp.noKey", { count: KEYS_TRIED, node: NODE });
}

/** Like `EXPERIMENTS`. They mend nothing: a fault here is the viewer's own. */
export const RING_EXPERIMENTS = [
  {
    id: "join",
    mend: [],
    steps: [
      withoutNode,
      startNode,
      atOnce(orderWhileCopying),
      atOnce((run) => changeEnds(run, "member")),
      atOnce(keyHasMoved),
      (run) => ringBecomes(run, ({ tidying }) => !tidying),
      unharmed,
    ],
  },
  {
    id: "leave",
    mend: [],
    steps: [
      withNode,
      async (run) => {
        run.key = await run.orderAt(NODE);
      },
      async (run) => {
        await run.act(NODE, "leave");
        await orderWhileCopying(run);
      },
      (run) => changeEnds(run, undefined),
      taskEnds,
      (run) =>
        run.until(async () => {
          const journey = await journeyOf(run.key);
          return !copyOf(journey, NODE) && journey.copies >= journey.homes;
        }, CHANGE_WITHIN_MS),
      unharmed,
    ],
  },
];
