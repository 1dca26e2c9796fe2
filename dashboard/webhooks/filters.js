// The filters of the message list, and the search for one `webhook-id`.

import { el, Keyed, setText } from "/dashboard/dom.js";
import { causeOf } from "/dashboard/request.js";
import { exclusive, verbatim } from "/dashboard/view-parts.js";
import { Field } from "/dashboard/webhooks/fields.js";
import { readMessage } from "/dashboard/webhooks/message.js";
import { action, word, worded } from "/dashboard/webhooks/parts.js";

const TYPING_PAUSE_MS = 300;

/** Their paths are parameters both of `GET /messages` and of the page's address. */
const FILTERS = [
  { path: "destination_id", options: [""] },
  { path: "status", words: "messageStatus", options: ["", "waiting", "failed", "success", "cancelled"] },
  { path: "reference" },
  { path: "type" },
  { path: "from_date", words: "from", kind: "time" },
  { path: "to_date", words: "to", kind: "time" },
];

export class Filters {
  /** @param {() => void} onChange is called when the user has changed `values` */
  constructor(onChange) {
    this.onChange = onChange;
    this.fields = FILTERS.map((spec) => new Field(spec));
    this.values = {};
    this.receivers = [];
    this.group = el("optgroup");
    this.fields[0].control.append(this.group);
    const make = ({ destination_id: value }) => ({ root: verbatim("option", { value }) });
    this.options = new Keyed(this.group, make, ({ root }, { name }) => setText(root, name));
    this.clear = action("clear", () => this.reset());
    this.root = el("div", { class: "hook-filters", role: "search", "data-i18n-label": "webhooks.filters" }, ...this.fields.map(({ root }) => root), this.clear);
    let timer = 0;
    for (const field of this.fields) {
      field.control.addEventListener("input", () => {
        clearTimeout(timer);
        timer = setTimeout(() => this.read(), field.spec.options ? 0 : TYPING_PAUSE_MS);
      });
      // A time that is only partly typed causes no `input`.
      field.control.addEventListener("blur", () => this.read());
    }
  }

  /** Takes the fields that the user has changed. The others keep their value, which may be more exact than their control. */
  read() {
    const before = JSON.stringify(this.values);
    for (const field of this.fields) {
      const { valid } = field.control.validity;
      if (valid && field.text !== field.savedText) field.writeTo(this.values);
      if (valid) field.savedText = field.text;
    }
    if (JSON.stringify(this.values) !== before) this.onChange();
    else this.showError(this.error);
  }

  set(values) {
    this.values = Object.fromEntries(FILTERS.map(({ path }) => [path, values[path] || null]));
    this.showReceivers(this.receivers);
    for (const field of this.fields) {
      field.set(this.values[field.spec.path] ?? "");
      field.savedText = field.text;
    }
  }

  reset() {
    this.set({});
    this.onChange();
  }

  get areSet() {
    return Object.values(this.values).some(Boolean);
  }

  /** A receiver that was deleted stays a choice while it is chosen. */
  showReceivers(receivers) {
    this.receivers = receivers;
    const chosen = this.values.destination_id;
    const isKnown = !chosen || receivers.some(({ destination_id: id }) => id === chosen);
    const { control } = this.fields[0];
    const shown = control.value;
    this.options.update(isKnown ? receivers : [...receivers, { destination_id: chosen, name: chosen }], ({ destination_id: id }) => id);
    // Moving an option can change the choice.
    if (control.value !== shown) control.value = shown;
  }

  /** Shows the server's error, if any, beside the field that it names. Returns whether there is such a field. */
  showError(error) {
    this.error = error;
    const named = this.fields.find((field) => field.isNamedBy(error?.details?.field ?? ""));
    for (const field of this.fields) {
      const isIncomplete = !field.control.validity.valid && field.control !== document.activeElement;
      field.setError(field === named ? error.message : isIncomplete && word("bad.time"));
    }
    return Boolean(named);
  }
}

/** A form that finds a message by its id, and passes it to `open`. */
export function finder(open) {
  const field = new Field({ path: "webhook_id", required: true });
  const find = worded("button", "find");
  const form = el("form", { class: "hook-finder", autocomplete: "off" }, field.root, find);
  field.note.role = "alert";
  const submit = exclusive(find, async () => {
    field.clearNotes();
    try {
      open(await readMessage(field.text));
    } catch (error) {
      field.setError(causeOf(error));
    }
  });
  form.addEventListener("input", () => field.clearNotes());
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    submit();
  });
  return form;
}
