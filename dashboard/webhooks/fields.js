// The fields of the Webhooks view's forms. Each edits the value at one path of a JSON body.

import { el, setText } from "/dashboard/dom.js";
import { isWord } from "/dashboard/i18n.js";
import { parseExactly, pretty } from "/dashboard/view-api.js";
import { verbatim } from "/dashboard/view-parts.js";
import { word, worded } from "/dashboard/webhooks/parts.js";

/**
 * @typedef {object} FieldSpec
 * @property {string} path in the body, with dots. Its label is `field.PATH`, and its hint `hint.PATH`
 * @property {string} [words] replaces the path in those keys
 * @property {keyof KINDS} [kind] the default is `text`
 * @property {string[]} [options] makes it a choice. Their texts are `field.PATH.OPTION`, if there are any
 * @property {unknown} [empty] the value that a blank field sends; the default is null
 * @property {boolean} [required]
 * @property {boolean} [advanced] it is folded away
 * @property {(textAt: (path: string) => string) => boolean} [applies] whether the other fields' values make it relevant
 */

const split = (text, separator) => text.split(separator).map((part) => part.trim()).filter(Boolean);

const writeHeaders = (headers) => Object.entries(headers).map((pair) => pair.join(": ")).join("\n");

function headerPairs(text) {
  return split(text, "\n").map((line) => {
    const [, name, value] = /^([^:\s]+)\s*:\s*(.*)$/.exec(line) ?? [];
    if (!name) throw new Error(word("bad.header", { line }));
    return [name, value];
  });
}

/** `PATCH` keeps the headers that it does not name, so one whose line was removed becomes null. */
function readHeaders(text, savedText) {
  const pairs = headerPairs(text);
  const names = pairs.map(([name]) => name.toLowerCase());
  const twice = names.find((name, index) => names.indexOf(name) !== index);
  if (twice) throw new Error(word("bad.twice", { name: twice }));
  const removed = headerPairs(savedText).filter(([name]) => !names.includes(name.toLowerCase()));
  return Object.fromEntries([...removed.map(([name]) => [name, null]), ...pairs]);
}

function readJson(text) {
  try {
    return parseExactly(text);
  } catch (error) {
    throw new Error(word("bad.json", { why: error.message }));
  }
}

function readInteger(text) {
  if (!/^-?\d{1,15}$/.test(text)) throw new Error(word("bad.integer", { text }));
  return Number(text);
}

/** RFC 3339 text or Unix milliseconds as the value of a `datetime-local` input; empty if it is no time. */
function localTime(time) {
  const date = new Date(time);
  if (Number.isNaN(date.getTime())) return "";
  return new Date(date - date.getTimezoneOffset() * 60_000).toISOString().slice(0, 16);
}

const TIME_INPUT = { type: "datetime-local", min: "1970-01-02T00:00", max: "2999-12-31T23:59" };

/** How a value becomes the text of its control, and back. `read` throws an error for the user. */
const KINDS = {
  text: { write: String, read: (text) => text },
  // Spaces around a password are part of it.
  password: { attributes: { type: "password", autocomplete: "new-password" }, write: String, read: (text) => text, keepsSpaces: true },
  block: { isTall: true, write: String, read: (text) => text },
  list: { write: (items) => items.join(", "), read: (text) => split(text, ",") },
  several: { write: (items) => items.join(","), read: (text) => split(text, ",") },
  lines: { isTall: true, write: (items) => items.join("\n"), read: (text) => split(text, "\n") },
  headers: { isTall: true, readsBlank: true, write: writeHeaders, read: readHeaders },
  json: { isTall: true, write: pretty, read: readJson },
  integer: { write: String, read: readInteger },
  time: { attributes: TIME_INPUT, write: localTime, read: (text) => new Date(text).toISOString() },
  flag: { attributes: { type: "checkbox" }, write: String, read: (text) => text === "true" },
};

const TALL_ROWS_MAX = 10;

function makeControl({ options, required }, words, kind, text) {
  const attributes = { required, autocapitalize: "off", spellcheck: "false", ...kind.attributes };
  if (!options) {
    const rows = kind.isTall && Math.min(text.split("\n").length + 1, TALL_ROWS_MAX);
    return el(kind.isTall ? "textarea" : "input", { rows, ...attributes });
  }
  const option = (value) => {
    const key = `field.${words}.${value}`;
    return isWord(`webhooks.${key}`) ? worded("option", key, { value }) : verbatim("option", { value }, value);
  };
  // Stored values are offered even if this page does not know them.
  if (kind === KINDS.several) {
    const box = (value) => verbatim("label", {}, el("input", { type: "checkbox", value }), value);
    return el("div", { role: "group", tabindex: -1, "aria-label": word(`field.${words}`) }, ...[...new Set([...options, ...kind.read(text)])].map(box));
  }
  return el("select", {}, ...[...new Set([...options, text || options[0]])].map(option));
}

let made = 0;

export class Field {
  /** @param {FieldSpec} spec @param {object} body has the value to begin with */
  constructor(spec, body) {
    const { path, words = path } = spec;
    const value = path.split(".").reduce((parent, name) => parent?.[name], body) ?? null;
    const id = `view-field-${++made}`;
    this.spec = spec;
    this.kind = KINDS[spec.kind ?? "text"];
    const text = value === null ? "" : this.kind.write(value);
    this.control = makeControl(spec, words, this.kind, text);
    this.control.id = id;
    this.control.setAttribute("aria-describedby", `${id}-hint ${id}-note`);
    if (value !== null) this.set(value);
    this.savedText = this.text;
    this.note = el("p", { id: `${id}-note`, class: "hook-note" });
    const hint = el("p", { id: `${id}-hint`, class: "muted" }, isWord(`webhooks.hint.${words}`) ? word(`hint.${words}`) : "");
    const label = worded("label", `field.${words}`, { for: id });
    this.root = el("div", { class: "view-field", "data-kind": spec.kind, "data-path": path }, label, this.control, this.note, hint);
  }

  get text() {
    if (this.spec.kind === "flag") return String(this.control.checked);
    if (this.spec.kind === "several") return [...this.control.querySelectorAll(":checked")].map(({ value }) => value).join();
    return this.kind.keepsSpaces ? this.control.value : this.control.value.trim();
  }

  set(value) {
    if (this.spec.kind === "flag") this.control.checked = value;
    else if (this.spec.kind === "several") for (const box of this.control.querySelectorAll("input")) box.checked = value.includes(box.value);
    else this.control.value = this.kind.write(value);
  }

  /** Writes its value into `body`. Throws if the text is not valid. */
  writeTo(body) {
    const names = this.spec.path.split(".");
    const last = names.pop();
    let parent = body;
    for (const name of names) {
      parent[name] ??= {};
      parent = parent[name];
    }
    parent[last] = this.text || this.kind.readsBlank ? this.kind.read(this.text, this.savedText) : (this.spec.empty ?? null);
  }

  /** Whether a server's error or warning, which begins with a path, is about this field or a part of it. */
  isNamedBy(text) {
    return text.startsWith(this.spec.path) && !/\w/.test(text.charAt(this.spec.path.length));
  }

  /** Adds an error or a warning below the control, and unfolds the field. */
  addNote(text, isError) {
    const issue = text.startsWith(`${this.spec.path}: `) ? text.slice(this.spec.path.length + 2) : text;
    this.note.append(el("span", { "data-tone": isError ? "failed" : "pending" }, isError ? issue : word("warning", { issue })));
    if (isError) this.control.ariaInvalid = "true";
    this.wasNamed = true;
    this.root.hidden = false;
    this.root.closest("details")?.setAttribute("open", "");
  }

  /** Shows only this error, or none. The same error again changes nothing, so that its text can be selected. */
  setError(text) {
    if (text === this.error) return;
    this.clearNotes();
    if (text) this.addNote(text, true);
    this.error = text;
  }

  clearNotes() {
    this.error = null;
    setText(this.note, "");
    this.control.ariaInvalid = null;
  }
}
