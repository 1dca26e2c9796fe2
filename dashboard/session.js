// The log-in of a closed installation. Modules that import this one start only when there is a session.
//
// The key is sent once and never stored. The cookie that replaces it is hidden from scripts.

import { button, el, setText } from "/dashboard/dom.js";
import { addWords, onLanguage, t, translate } from "/dashboard/i18n.js";

addWords({
  "login": ["Log in", "Accedi"],
  "login.key": ["Key", "Chiave"],
  "login.how": ["This installation needs a key. Its administrator makes one with:", "Questa installazione richiede una chiave. L’amministratore la crea con:"],
  "login.wrong": ["This key is not valid. It may be incomplete, expired or revoked.", "Questa chiave non è valida. Può essere incompleta, scaduta o revocata."],
  "login.link": ["This link was used already, or is older than ten minutes.", "Questo link è già stato usato, o ha più di dieci minuti."],
  "login.role": ["This key does not have a role for this page.", "Questa chiave non ha un ruolo per questa pagina."],
  "login.limit": ["Too many wrong keys came from this address.", "Troppe chiavi sbagliate da questo indirizzo."],
  "login.silent": ["The service is not available just now. Try again.", "Il servizio al momento non è disponibile. Riprova."],
  "login.https": ["From another machine, logging in needs HTTPS.", "Da un altro computer l’accesso richiede HTTPS."],
  "login.cookie": ["The browser did not keep the cookie. Allow cookies for this site.", "Il browser non ha salvato il cookie. Consenti i cookie per questo sito."],
  "logout": ["Log out", "Esci"],
});

const TIMEOUT_MS = 8000;
const RETRY_MS = 2000;
const LINK = "#login=";
const isClosed = document.querySelector("meta[name=login]") !== null;
const ROLES = [...(document.body.classList.contains("tracking") ? ["customer"] : []), "viewer", "operator", "admin"];

let roles = ["admin"]; // an open installation allows everything
let tenant = null;

/** The tenant of the user's key; null in an open installation, which has only one. */
export const ownTenant = () => tenant;

/** Whether the user may change the fleet and other people's orders. */
export const mayOperate = () => roles.includes("operator") || roles.includes("admin");

export const isAdmin = () => roles.includes("admin");

/** The status, which is missing when nothing answered, and whose session it is. */
async function call(method, key) {
  // Not `Authorization`, which a proxy in front may use for its own password.
  const headers = key ? { "X-API-Key": key } : {};
  const answer = await fetch("/session", { method, headers, cache: "no-store", signal: AbortSignal.timeout(TIMEOUT_MS) }).catch(() => null);
  return { status: answer?.status, user: answer?.ok ? await answer.json().catch(() => null) : null };
}

/** Either the user, or the word for what is wrong. */
function judge({ status, user }, ifRefused) {
  if (user) return user.roles.some((role) => ROLES.includes(role)) ? { user } : { problem: "login.role" };
  return { problem: { 401: ifRefused, 429: "login.limit" }[status] ?? "login.silent" };
}

async function logIn(key, ifRefused) {
  if (!isSecureContext) return { problem: "login.https" };
  if (!/^[!-~]+$/.test(key)) return { problem: ifRefused };
  const opened = judge(await call("POST", key), ifRefused);
  return opened.user ? judge(await call("GET"), "login.cookie") : opened;
}

/** Shows the form until somebody has logged in. */
function ask(problem) {
  const key = el("input", { type: "password", name: "key", autocomplete: "current-password", required: true });
  const [error, send] = [el("p", { role: "alert" }), el("button", { class: "small strong", "data-i18n": "login" })];
  const form = el("form", { class: "panel fields login", "data-testid": "login" },
    el("h2", { "data-i18n": "login" }),
    el("label", {}, el("span", { "data-i18n": "login.key" }), key),
    error,
    send,
    el("p", { class: "muted", "data-i18n": "login.how" }),
    el("code", {}, `dronedispatch key create NAME --role ${ROLES[0]}`));
  const show = () => setText(error, problem ? t(problem) : "");
  document.body.append(form);
  translate(document);
  onLanguage(show);
  show();
  key.focus();
  return new Promise((resolve) => {
    const take = (result) => {
      problem = result.problem;
      show();
      if (!result.user) return;
      clearInterval(retry);
      form.remove();
      resolve(result.user);
    };
    // A wall display that was loaded during an outage may still have its session.
    const retry = setInterval(async () => problem === "login.silent" && take(judge(await call("GET"), "")), RETRY_MS);
    form.addEventListener("submit", async (event) => {
      event.preventDefault();
      send.disabled = true;
      take(await logIn(key.value.trim(), "login.wrong"));
      send.disabled = false;
      key.select();
    });
  });
}

async function begin() {
  document.body.classList.add("locked");
  addEventListener("hashchange", (event) => {
    if (!location.hash.startsWith(LINK)) return;
    event.stopImmediatePropagation();
    location.reload();
  });
  const link = location.hash.startsWith(LINK) && location.hash.slice(LINK.length);
  if (link) history.replaceState(null, "", location.pathname);
  const byLink = link ? await logIn(link, "login.link") : {};
  const known = byLink.user ? byLink : judge(await call("GET"), byLink.problem ?? (isSecureContext ? "" : "login.https"));
  const user = known.user ?? await ask(known.problem);
  roles = user.roles;
  tenant = user.tenant;
  const logOut = button({ class: "small", "data-i18n": "logout" }, () => call("DELETE").then(() => location.reload()));
  document.querySelector(".languages").before(el("p", { class: "user" }, el("span", { class: "muted", title: user.roles.join(", ") }, user.name), logOut));
  document.body.classList.remove("locked");
}

/** After a 401: if the session has ended, the page starts again with the form, and forgets what it has shown. */
export async function checkSession() {
  if (isClosed && (await call("GET")).status === 401) location.reload();
}

if (isClosed) await begin();
