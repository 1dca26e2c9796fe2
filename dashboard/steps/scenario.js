// A scenario as the address names it, and its run on the gateway. The gateway keeps no state: each change runs the whole script again.

import { request } from "/dashboard/request.js";
import { word } from "/dashboard/steps/parts.js";

/**
 * @typedef {object} Scenario
 * @property {string} [lesson] the name of a prepared script
 * @property {string} [script] the user's own script, instead of a lesson
 * @property {string} [without] the removed rule
 * @property {number} [from] the last step before the user left the script
 * @property {string[]} [moves] the user's commands after that step
 */

const MOVE_SEPARATOR = ",";
export const PARAMETERS = ["lesson", "without", "from", "length", "script", "moves", "step"];

/** An error in the address. It is handled like a rejection by the gateway. */
const addressError = (key, values) => Object.assign(new Error(word(`address.${key}`, values)), { status: 400 });
const invalid = (name, value, expected) => addressError("invalid", { name, value, expected });

const lengthOf = (script, moves) => (script ?? "").length + (moves ?? []).join(MOVE_SEPARATOR).length;

/** Punctuation may follow the number, as when a link is copied from the end of a sentence. */
export function numberIn(parameters, name) {
  const value = parameters.get(name) ?? "0";
  if (!/^\d+\p{P}*$/u.test(value)) throw invalid(name, value, "0, 1, 2, …");
  return Number.parseInt(value, 10);
}

/** @returns {Scenario} */
export function fromAddress(parameters, { lessons }) {
  const unknown = [...parameters.keys()].find((name) => !PARAMETERS.includes(name));
  if (unknown) throw addressError("unknown", { name: unknown, expected: PARAMETERS.join(", ") });
  const script = parameters.get("script");
  const names = lessons.map(({ name }) => name);
  const lesson = script ? null : parameters.get("lesson") || names[0];
  if (lesson && !names.includes(lesson)) throw invalid("lesson", lesson, names.join(", "));
  const moves = parameters.get("moves")?.split(MOVE_SEPARATOR);
  const [found, expected] = [lengthOf(script, moves), numberIn(parameters, "length")];
  if (found < expected) throw addressError("cut", { found, expected });
  return { lesson, script, without: parameters.get("without") || null, from: numberIn(parameters, "from"), moves };
}

/** The long parameters come last and after their length, so that a link that was cut off is recognized. */
export function toAddress({ lesson, script, without, from, moves }) {
  return { lesson, without, from: moves && from, length: lengthOf(script, moves), script, moves: moves?.join(MOVE_SEPARATOR) };
}

const commands = (run, after, last) => run.steps.slice(after + 1, last + 1).map(({ command }) => command);

/** The scenario that equals `run` up to step `at`, and continues with `command`. */
export function branch(run, at, command) {
  const from = run.scenario.moves ? Math.min(run.scenario.from, at) : at;
  return { ...run.scenario, from, moves: [...commands(run, from, at), command] };
}

async function runScript(script, without = null) {
  return { ...(await request("/scenarios/run", { body: { script, without } })), script };
}

/** The gateway's run, with its `scenario` and its `script`. Steps before the user's moves keep the lesson's notes. */
export async function runScenario(scenario, { lessons }) {
  const { lesson, script, without, from, moves } = scenario;
  const scripted = await runScript(script ?? lessons.find(({ name }) => name === lesson).script, without);
  if (!moves) return { ...scripted, scenario };
  const shared = commands(scripted, 0, from);
  const run = await runScript([...shared, ...moves].join("\n"), without);
  const steps = run.steps.map((step, at) => (at <= shared.length ? { ...step, note: scripted.steps[at].note } : step));
  return { ...run, steps, title: scripted.title, about: scripted.about, scenario: { ...scenario, from: shared.length } };
}

export const inFlight = (run, at) => run.messages.filter(({ sent, ended }) => sent <= at && (ended === null || ended > at));

export const hasReturned = ({ returned }, at) => returned !== null && returned <= at;

/** The operation whose response no order explains, if there is one. */
export const wrongOperation = ({ verdict, operations }) => (verdict.kind === "violation" ? operations[verdict.operation] : undefined);

/** Each record that a node holds before or after step `at`, as `{key, before, after}`. */
export function recordChanges(run, at, name) {
  const [before, after] = [Math.max(0, at - 1), at].map((index) => {
    const { records } = run.steps[index].nodes.find((node) => node.name === name);
    return new Map(records.map((record) => [record.key, record]));
  });
  return [...new Set([...before.keys(), ...after.keys()])].map((key) => ({ key, before: before.get(key), after: after.get(key) }));
}
