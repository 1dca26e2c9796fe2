// Saves the records of a table as a file.

import { el } from "/dashboard/dom.js";
import { language } from "/dashboard/i18n.js";

const BYTE_ORDER_MARK = "\ufeff"; // without it, Excel does not read UTF-8
const KEEP_MS = 60_000; // how long the browser may take to save the file
/** Text that a spreadsheet would run as a formula, or turn into a number, a date or a truth value. */
const NOT_PLAIN = /^\s*(?:[=+\-@＝＋－＠'#]|[\d.,:/%$€()\s-]+(?:e[+-]?\d+)?$|[a-z]{3}[ -]?\d{1,2}$|(?:true|false|vero|falso)$)/i;

function cell(value, decimalMark) {
  if (value === null || value === undefined) return "";
  if (typeof value === "number") return String(value).replace(".", decimalMark);
  const text = String(value);
  return `"${NOT_PLAIN.test(text) ? "'" : ""}${text.replaceAll('"', '""')}"`;
}

function save(name, type, text) {
  const href = URL.createObjectURL(new Blob([text], { type }));
  el("a", { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), KEEP_MS);
}

/** `flat` turns a record into its columns. Italian spreadsheets expect decimal commas, and semicolons between the columns. */
export function saveCsv(name, records, flat) {
  const [separator, decimalMark] = language() === "it" ? [";", ","] : [",", "."];
  const rows = [Object.keys(flat({})), ...records.map((record) => Object.values(flat(record)).map((value) => cell(value, decimalMark)))];
  save(`${name}.csv`, "text/csv;charset=utf-8", BYTE_ORDER_MARK + rows.map((row) => `${row.join(separator)}\r\n`).join(""));
}

export const saveJson = (name, records) => save(`${name}.json`, "application/json", `${JSON.stringify(records, null, 2)}\n`);
