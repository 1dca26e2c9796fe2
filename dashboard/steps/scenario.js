// A scenario as the address names it, and its run on the gateway. The gateway keeps no state: each change runs the whole script again.

import { request } from "/dashboard/request.js";
import { word } from "/dashboard/steps/parts.js";

/**
 * @typedef {object} Scenario
 * @property {string} [lesson] the name of a prepared script
 * @property {string} [challenge] the name of a built-in challenge, instead of a lesson
 * @property {string} [script] the user's own script, instead of a lesson
 * @property {string} [without] the removed rule
 * @property {number} [from] the last step before the user left the script
 * @property {string[]} [moves] the user's commands after that step
 */

const MOVE_SEPARATOR = ",";
/** Marks a link that counts the steps of a rewritten lesson. Without it, they are those of the first edition. */
const EDITION = 2;
export const PARAMETERS = ["lesson", "edition", "challenge", "without", "from", "length", "script", "moves", "step"];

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

const named = (list, wanted) => list.find(({ name }) => name === wanted);

/** The lesson, challenge or script that the address names. */
function sourceIn(parameters, { lessons, challenges }) {
  if (parameters.get("script")) return { script: parameters.get("script") };
  const [kind, list] = parameters.has("challenge") ? ["challenge", challenges] : ["lesson", lessons];
  const entry = named(list, parameters.get(kind) || list[0].name);
  if (!entry) throw invalid(kind, parameters.get(kind), list.map(({ name }) => name).join(", "));
  const edition = numberIn(parameters, "edition");
  if (edition > EDITION) throw invalid("edition", edition, `1, ${EDITION}`);
  const countsSteps = parameters.has("moves") || numberIn(parameters, "step") > 0;
  return entry.first_edition && countsSteps && edition < EDITION ? { script: entry.first_edition } : { [kind]: entry.name };
}

/** @returns {Scenario} */
export function fromAddress(parameters, catalog) {
  const unknown = [...parameters.keys()].find((name) => !PARAMETERS.includes(name));
  if (unknown) throw addressError("unknown", { name: unknown, expected: PARAMETERS.join(", ") });
  const moves = parameters.get("moves")?.split(MOVE_SEPARATOR);
  const [found, expected] = [lengthOf(parameters.get("script"), moves), numberIn(parameters, "length")];
  if (found < expected) throw addressError("cut", { found, expected });
  return { ...sourceIn(parameters, catalog), without: parameters.get("without") || null, from: numberIn(parameters, "from"), moves };
}

/** The long parameters come last and after their length, so that a link that was cut off is recognized. */
export function toAddress({ lesson, challenge, script, without, from, moves }, step, { lessons }) {
  const edition = named(lessons, lesson)?.first_edition && (moves || step) && EDITION;
  return { lesson, edition, challenge, without, from: moves && from, length: lengthOf(script, moves), script, moves: moves?.join(MOVE_SEPARATOR), step };
}

const commands = (run, after, last) => run.steps.slice(after + 1, last + 1).map(({ command }) => command);

/** The scenario that equals `run` up to step `at`, and continues with `command`. */
export function branch(run, at, command) {
  const from = run.scenario.moves ? Math.min(run.scenario.from, at) : at;
  return { ...run.scenario, from, moves: [...commands(run, from, at), command] };
}

/** Whether `run` passes through the end of `other` by the same events. Their order may differ, if the outcome does not. */
export function passesThrough(run, other) {
  const at = other.steps.length - 1;
  const summary = ({ steps }) => JSON.stringify([steps.slice(0, at + 1).map(({ text }) => text.en).sort(), steps[at]?.nodes]);
  return summary(run) === summary(other);
}

/** A challenge's moves begin after its setup. */
export const startStep = (run) => run.challenge?.start_step ?? 0;

async function runScript(script, without = null) {
  return { ...(await request("/scenarios/run", { body: { script, without } })), script };
}

/** The gateway's run, with its `scenario` and its `script`. Steps before the user's moves keep the lesson's notes. */
export async function runScenario(scenario, { lessons, challenges }) {
  const { lesson, challenge, script, without, moves } = scenario;
  const scripted = await runScript(script ?? (named(challenges, challenge) ?? named(lessons, lesson)).script, without);
  if (!moves) return { ...scripted, scenario };
  const definition = scripted.script.split(/\r\n?|\n/, scripted.challenge?.start_line ?? 0);
  const shared = commands(scripted, startStep(scripted), scenario.from);
  const from = startStep(scripted) + shared.length;
  const run = await runScript([...definition, ...shared, ...moves].join("\n"), without);
  const steps = run.steps.map((step, at) => (at <= from ? { ...step, note: scripted.steps[at].note } : step));
  return { ...run, steps, title: scripted.title, about: scripted.about, scenario: { ...scenario, from } };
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
