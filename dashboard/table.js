// A table that can be searched, filtered by status, sorted, exported and printed. Its settings are part of the address.
//
// Rows are kept by id, and only changes are written, so that focus, selection and scrolling stay.

import { onAddress, remember } from "/dashboard/address.js";
import { button, byId, el, Keyed, setAttribute, setText } from "/dashboard/dom.js";
import { saveCsv, saveJson } from "/dashboard/export.js";
import { addWords, statusName, t } from "/dashboard/i18n.js";

addWords({
  "table.any": ["any status", "ogni stato"],
  "table.search": ["Search", "Cerca"],
  "table.some": ["{shown} of {count}", "{shown} di {count}"],
  "table.more": ["Show more", "Mostra altri"],
  "table.csv": ["Save as CSV", "Salva come CSV"],
  "table.json": ["Save as JSON", "Salva come JSON"],
  "table.none": ["Nothing matches.", "Niente corrisponde."],
});

const ROWS_AT_ONCE = 25; // each row costs layout in every update

/**
 * @typedef {object} Column
 * @property {string} name  the key of its heading, and its name in the address
 * @property {(record: any) => string|number} value  what it is sorted by
 * @property {(node: HTMLElement, record: any, now: number) => void} show  fills the element in a cell
 * @property {string} [look]  the class of that element
 * @property {(record: any) => string|undefined} [note]  a second line in the cell
 * @property {string} [noteLanguage]  `und` for users' text, which is not in the language of the page
 * @typedef {object} Kind
 * @property {string} name @property {string} testId @property {Column[]} columns @property {string[]} statuses
 * @property {string} sort  the column that it is sorted by at first
 * @property {(record: any) => number} [urgency]  higher ones come first, until the user chooses another order
 * @property {(record: any) => any[]} searched  the texts that a search looks at
 * @property {(record: any) => object} flat  the columns of a CSV file
 */

export class Table {
  /** @param {Kind} kind @param {(id: string) => void} pick @param {() => void} onChange */
  constructor(kind, pick, onChange) {
    const { name } = kind;
    Object.assign(this, { kind, pick, onChange, matching: [], limit: ROWS_AT_ONCE, isPrinting: false });
    this.search = el("input", { type: "search", id: `${name}-search`, autocomplete: "off", spellcheck: "false", "data-i18n-label": `${name}.search`, "data-i18n-hint": "table.search" });
    this.status = el("select", { id: `${name}-status`, class: "small", "data-i18n-label": "status" }, el("option", { value: "", "data-i18n": "table.any" }),
      ...kind.statuses.map((value) => el("option", { value, "data-i18n": `status.${value}` })));
    for (const control of [this.search, this.status]) control.addEventListener("input", () => this.changed());
    this.note = byId(`${name}-note`);
    this.note.after(el("div", { class: "tools" }, this.search, this.status,
      button({ class: "small", "data-i18n-label": "table.csv" }, () => saveCsv(name, this.matching, kind.flat), "CSV"),
      button({ class: "small", "data-i18n-label": "table.json" }, () => saveJson(name, this.matching), "JSON")));

    this.headings = kind.columns.map((column) => el("th", { scope: "col", class: column.look === "num" && "num" },
      button({ class: "sort", "data-i18n": column.name }, () => this.sortBy(column.name))));
    const body = byId(name);
    body.before(el("thead", {}, el("tr", {}, ...this.headings)));
    this.rows = new Keyed(body, ({ id }) => this.makeRow(id), (row, record) => this.fillRow(row, record));
    this.none = el("p", { class: "empty", id: `${name}-none`, "data-i18n": "table.none", hidden: true });
    this.more = button({ class: "small more", "data-i18n": "table.more", hidden: true }, () => {
      this.limit *= 2;
      onChange();
    });
    body.parentElement.after(this.none, this.more);

    onAddress("live", (address) => this.restore(address));
    for (const event of ["beforeprint", "afterprint"]) {
      addEventListener(event, () => {
        this.isPrinting = event === "beforeprint";
        onChange();
      });
    }
  }

  restore(address) {
    const { name, statuses, columns } = this.kind;
    const [search, status, sort] = ["search", "status", "sort"].map((setting) => address.get(`${name}.${setting}`) ?? "");
    this.search.value = search;
    this.status.value = statuses.includes(status) ? status : "";
    this.sort = columns.some((column) => column.name === sort.replace(/^-/, "")) ? sort : this.kind.sort;
  }

  /** A second click on a heading reverses the order. */
  sortBy(column) {
    this.sort = this.sort === column ? `-${column}` : column;
    this.changed();
  }

  changed() {
    const { name, sort } = this.kind;
    remember("live", { [`${name}.search`]: this.search.value, [`${name}.status`]: this.status.value, [`${name}.sort`]: this.sort !== sort && this.sort });
    this.limit = ROWS_AT_ONCE;
    this.onChange();
  }

  get sought() {
    return this.search.value.trim().toLowerCase();
  }

  /** @param {any[]} records @param {string|null} selectedId @param {number} now Unix seconds */
  show(records, selectedId, now) {
    const { sought, kind } = this;
    const status = this.status.value;
    const isFound = (record) => [record.status, statusName(record.status), ...kind.searched(record)].some((text) => text && String(text).toLowerCase().includes(sought));
    Object.assign(this, { selectedId, now });
    this.matching = this.sorted(records.filter((record) => (!status || record.status === status) && (!sought || isFound(record))));
    const shown = this.isPrinting ? this.matching : this.matching.slice(0, this.limit);
    this.rows.update(shown, ({ id }) => id);
    setText(this.note, records.length ? t("table.some", { shown: shown.length, count: shown.length < this.matching.length ? this.matching.length : records.length }) : "");
    this.more.hidden = shown.length === this.matching.length;
    this.none.hidden = shown.length > 0 || records.length === 0;
    kind.columns.forEach(({ name }, index) => setAttribute(this.headings[index], "aria-sort", { [name]: "ascending", [`-${name}`]: "descending" }[this.sort] ?? "none"));
  }

  sorted(records) {
    const direction = this.sort.startsWith("-") ? -1 : 1;
    const { value } = this.kind.columns.find(({ name }) => name === this.sort.replace(/^-/, ""));
    const urgency = this.sort === this.kind.sort ? this.kind.urgency : undefined;
    const keyed = records.map((record) => ({ urgency: urgency?.(record) ?? 0, key: value(record), record }));
    return keyed.sort((a, b) => b.urgency - a.urgency || direction * ((a.key > b.key) - (a.key < b.key))).map(({ record }) => record);
  }

  makeRow(id) {
    const nodes = this.kind.columns.map(({ look }, index) => (index ? el("span", { class: look }) : button({ class: look }, () => this.pick(id))));
    const notes = this.kind.columns.map(({ note, noteLanguage: lang }) => note && el("span", { class: "cell-note", lang, hidden: true }));
    return { root: el("tr", { "data-testid": this.kind.testId }, ...nodes.map((node, index) => el("td", {}, node, notes[index]))), nodes, notes };
  }

  fillRow({ root, nodes, notes }, record) {
    setAttribute(root, "data-selected", record.id === this.selectedId);
    setAttribute(nodes[0], "aria-pressed", record.id === this.selectedId);
    this.kind.columns.forEach((column, index) => {
      column.show(nodes[index], record, this.now);
      if (column.note) showNote(notes[index], column.note(record) ?? "");
    });
  }
}

/** The title has the whole of a text that is cut off. */
function showNote(node, text) {
  if (node.textContent !== text) Object.assign(node, { textContent: text, title: text, hidden: !text });
}
