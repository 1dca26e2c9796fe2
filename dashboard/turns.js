// Spreads heavy work over frames. With thousands of drones, an event of the stream and the update of a table each take half a frame, so
// two of them in one frame would make the map stutter.

const BUDGET_MS = 2; // no further task begins in a frame after this time
const WAITING_MAX = 8; // with more, being up to date matters more than being smooth

const waiting = [];

/** Runs `task` after the tasks before it, within the next few frames. A hidden tab has no frames, and runs it at once. */
export function inTurn(task) {
  waiting.push(task);
  catchUp();
}

function catchUp() {
  while (waiting.length > (document.hidden ? 0 : WAITING_MAX)) waiting.shift()();
}

/** Called in each frame. The tasks run after it is painted. */
export function takeTurn() {
  if (waiting.length) setTimeout(work);
}

function work() {
  const until = performance.now() + BUDGET_MS;
  while (waiting.length && performance.now() < until) waiting.shift()();
}

document.addEventListener("visibilitychange", catchUp);
