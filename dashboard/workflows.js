// The workflows view: the newest workflows, and the steps of the chosen one with what a person can do about them.

import { onAddress, remember } from "/dashboard/address.js";
import { buttons, call, timeOf, whileShown } from "/dashboard/api.js";
import { byId, Keyed, el, setAttribute, setText } from "/dashboard/dom.js";
import { addWords, onLanguage, t, translate } from "/dashboard/i18n.js";

addWords({
  "workflows.newest": ["The newest workflows", "I flussi più recenti"],
  "workflows.nobody": ["None yet. “dronedispatch workflow start FILE” in a terminal starts one.", "Ancora nessuno. «dronedispatch workflow start FILE» in un terminale ne avvia uno."],
  "workflows.silent": ["The workflow service does not answer: {why}", "Il servizio dei flussi non risponde: {why}"],
  "workflows.name": ["Workflow", "Flusso"],
  "workflows.started": ["Started", "Avviato"],
  "workflows.ended": ["Ended", "Finito"],
  "workflows.step": ["Step", "Passo"],
  "workflows.steps": ["Steps", "Passi"],
  "workflows.about": ["Result", "Risultato"],
  "workflows.choose": ["Choose a workflow to see its steps.", "Scegli un flusso per vedere i passi."],
  "workflows.show": ["Steps", "Passi"],
  "workflows.cancel": ["Cancel", "Annulla"],
  "workflows.retry": ["Again", "Riprova"],
  "workflows.skip": ["Do without", "Fai senza"],
  "workflows.done": ["Done: it is {status} now.", "Fatto: ora è {status}."],
  "workflows.decide": ["needs a decision", "attende una decisione"],
  "workflows.is.pending": ["waiting", "in attesa"],
  "workflows.is.running": ["running", "in corso"],
  "workflows.is.compensating": ["undoing", "in annullamento"],
  "workflows.is.completed": ["completed", "completato"],
  "workflows.is.compensated": ["undone", "disfatto"],
  "workflows.is.failed": ["failed", "fallito"],
  "workflows.is.cancelled": ["cancelled", "annullato"],
  "workflows.is.skipped": ["skipped", "saltato"],
});

const SHOWN = 50; // workflows
const RESULT_MAX = 200; // characters
const OPTIONS = ["approve", "reject"]; // of a step for a person that names none

const button = buttons(byId("workflows-note"));
let chosen = null; // the id of a workflow
let known = null; // the last answers

/// A button that changes the chosen workflow. Words of the document are shown as they are.
function change(word, path, body = {}) {
  const attributes = word.startsWith("workflows.") ? { "data-i18n": word } : { lang: "zxx" };
  const id = encodeURIComponent(chosen);
  return button(attributes, t(word), async () => {
    const { status } = await call(`/workflows/${id}/${path}`, body);
    await look();
    return () => t("workflows.done", { status: t(`workflows.is.${status}`) });
  });
}

const workflows = new Keyed(
  byId("workflows"),
  (workflow) => {
    const cells = Array.from({ length: 3 }, () => el("td"));
    const head = el("th", { scope: "row", lang: "zxx" });
    const open = el("button", { type: "button", "data-i18n": "workflows.show" }, t("workflows.show"));
    open.addEventListener("click", () => {
      chosen = workflow.workflow_id;
      remember("workflows", { workflow: chosen });
      look().catch(complain);
    });
    return { root: el("tr", { "data-testid": "workflow" }, head, ...cells, el("td", {}, open)), head, cells, open };
  },
  ({ head, cells, open }, workflow) => {
    setText(head, workflow.definition);
    const status = t(`workflows.is.${workflow.status}`);
    const texts = [workflow.needs_decision ? `${status}, ${t("workflows.decide")}` : status, timeOf(workflow.started_at), timeOf(workflow.completed_at)];
    texts.forEach((text, column) => setText(cells[column], text));
    setAttribute(open, "aria-pressed", workflow.workflow_id === chosen);
  },
);

/// What a person can do about a step.
function choices(step, details) {
  if (step.needs_decision) return ["retry", "skip"].map((what) => change(`workflows.${what}`, `steps/${step.id}/${what}`));
  if (step.type !== "human_task" || step.status !== "running" || details.status !== "running") return [];
  return (step.options ?? OPTIONS).map((decision) => change(decision, `steps/${step.id}/decide`, { decision }));
}

let steps = null; // of the chosen workflow

function newSteps() {
  byId("steps").replaceChildren();
  return new Keyed(
    byId("steps"),
    () => {
      const cells = [el("td"), el("td"), el("td"), el("td", { class: "workflow-result", lang: "zxx" })];
      const head = el("th", { scope: "row", lang: "zxx" });
      const acts = el("div", { class: "chaos-buttons" });
      const [status, ...others] = cells;
      return { root: el("tr", { "data-testid": "step" }, head, status, el("td", {}, acts), ...others), head, cells, acts, offered: "" };
    },
    (view, { step, details }) => {
      setText(view.head, step.id);
      const about = step.needs_decision ?? step.error ?? (step.result === undefined ? "" : JSON.stringify(step.result).slice(0, RESULT_MAX));
      [t(`workflows.is.${step.status}`), timeOf(step.started_at), timeOf(step.completed_at), about].forEach((text, column) => setText(view.cells[column], text));
      // New buttons only when there is something else to do, so that focus stays.
      const offered = `${step.status} ${step.needs_decision ?? ""} ${details.status}`;
      if (view.offered !== offered) view.acts.replaceChildren(...choices(step, details));
      view.offered = offered;
    },
  );
}

function show({ items, details }) {
  workflows.update(items, (workflow) => workflow.workflow_id);
  byId("workflows-empty").hidden = items.length > 0;
  byId("steps-empty").hidden = Boolean(details);
  if (!details) {
    for (const id of ["steps", "workflow-acts", "workflow-reason"]) byId(id).replaceChildren();
    steps = null;
    return;
  }
  if (steps?.of !== details.workflow_id) {
    steps = Object.assign(newSteps(), { of: details.workflow_id });
    byId("workflow-acts").replaceChildren(change("workflows.cancel", "cancel"), change("workflows.retry", "retry"));
  }
  const [cancel, retry] = byId("workflow-acts").children;
  cancel.hidden = !["pending", "running"].includes(details.status);
  retry.hidden = !["failed", "cancelled"].includes(details.status);
  setText(byId("workflow-reason"), details.reason ?? "");
  const { steps: written } = details.document.workflow ?? details.document;
  steps.update(written.map((step) => ({ step: { ...step, ...details.steps[step.id] }, details })), ({ step }) => step.id);
}

/// An address may name a workflow that is gone. The list is shown all the same.
const detailsOf = (id) => call(`/workflows/${encodeURIComponent(id)}`).catch((error) => (error.status === 404 ? null : Promise.reject(error)));

async function look() {
  const [{ items }, details] = await Promise.all([call(`/workflows?limit=${SHOWN}`), chosen && detailsOf(chosen)]);
  setText(byId("workflows-error"), "");
  known = { items, details };
  show(known);
}

const complain = (error) => setText(byId("workflows-error"), t("workflows.silent", { why: error.message }));

translate(document);
onLanguage(() => {
  if (known) show(known);
});
onAddress("workflows", (address) => { chosen = address.get("workflow"); });
whileShown("workflows", () => look().catch(complain));
