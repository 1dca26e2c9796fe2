// When a no-fly zone applies, by the rules of libs/fleet/domain/src/no_fly/validity.rs, and the same in words.

import { addWords, locale, t } from "/dashboard/i18n.js";

addWords({
  "nofly.active": ["in force", "in vigore"],
  "nofly.soon": ["in force within {min} min; drones avoid it already", "in vigore entro {min} min; i droni la evitano già"],
  "nofly.off": ["not in force", "non in vigore"],
  "valid.always": ["always", "sempre"],
  "valid.from": ["from {time}", "dal {time}"],
  "valid.until": ["until {time}", "fino al {time}"],
});

/** Drones avoid a zone so long before it applies. */
const LEAD_SEC = 1800;
const DAY_SEC = 86_400;
const WEEK_SEC = 7 * DAY_SEC;
/** Unix time began on a Thursday. */
const DAYS = ["thu", "fri", "sat", "sun", "mon", "tue", "wed"];

function windowMeets({ days, start_sec: start, duration_sec: duration, utc_offset_sec: offset = 0 }, begin, end) {
  return days.some((day) => {
    const first = DAYS.indexOf(day) * DAY_SEC + start - offset;
    return first + Math.floor((end - first) / WEEK_SEC) * WEEK_SEC + duration >= begin;
  });
}

function meets({ from = -Infinity, until = Infinity, weekly = [] }, begin, end) {
  const [first, last] = [Math.max(from, begin), Math.min(until, end)];
  return first <= last && (!weekly.length || weekly.some((window) => windowMeets(window, first, last)));
}

/** @param {object[]} periods a zone's `valid` @param {number} now Unix seconds @returns {"active"|"soon"|"off"} */
export function stateAt(periods, now) {
  if (!periods.length || periods.some((period) => meets(period, now, now))) return "active";
  return periods.some((period) => meets(period, now, now + LEAD_SEC)) ? "soon" : "off";
}

export const stateWords = (state) => t(`nofly.${state}`, { min: LEAD_SEC / 60 });

const written = (seconds, options) => new Date(seconds * 1000).toLocaleString(locale(), options);
const moment = (seconds) => written(seconds, { dateStyle: "medium", timeStyle: "short" });
const hours = (seconds) => written(seconds, { timeStyle: "short", timeZone: "UTC" });

function windowWords({ days, start_sec: start, duration_sec: duration, utc_offset_sec: offset = 0 }) {
  const names = days.map((day) => written(DAYS.indexOf(day) * DAY_SEC, { weekday: "short", timeZone: "UTC" }));
  const zone = offset ? `UTC${offset > 0 ? "+" : "−"}${hours(Math.abs(offset))}` : "UTC";
  const laterDays = Math.floor((start + duration) / DAY_SEC);
  const end = start + duration === DAY_SEC ? "24:00" : `${hours(start + duration)}${laterDays ? ` (+${laterDays})` : ""}`;
  return `${names.join(", ")} ${hours(start)}–${end} ${zone}`;
}

function periodWords({ from, until, weekly = [] }) {
  const dates = [from !== undefined && t("valid.from", { time: moment(from) }), until !== undefined && t("valid.until", { time: moment(until) })];
  return [dates.filter(Boolean).join(" "), weekly.map(windowWords).join("; ")].filter(Boolean).join(": ") || t("valid.always");
}

/** One line for each period. Dates are in the reader's time, and weekly hours in the zone's own. */
export const validityWords = (periods) => (periods.length ? periods.map(periodWords) : [t("valid.always")]);
