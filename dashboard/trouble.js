// What is wrong now: a banner on every view, and the title of the tab. Each cause links to where one sees more.

import { addWords, onLanguage, t } from "/dashboard/i18n.js";
import { el } from "/dashboard/dom.js";
import { setTabTitle } from "/dashboard/tab-title.js";

addWords({
  "trouble.gateway": ["No gateway answers. What you see here is old.", "Nessun gateway risponde. Ciò che vedi qui è vecchio."],
  "trouble.kv": ["Orders are refused: the KV does not answer.", "Gli ordini sono rifiutati: il KV non risponde."],
  "trouble.quorum": ["Orders are refused: only {up} of {all} KV nodes answer.", "Gli ordini sono rifiutati: rispondono solo {up} nodi KV su {all}."],
  "trouble.alarm": ["Orders are refused: etcd has raised the alarm {alarm}.", "Gli ordini sono rifiutati: etcd ha dato l’allarme {alarm}."],
  "trouble.dispatch": ["Nobody dispatches: orders wait until a dispatcher runs.", "Nessuno assegna: gli ordini attendono che parta un dispatcher."],
  "trouble.promise": ["Promise broken: {what}", "Promessa non mantenuta: {what}"],
});

/// The possible causes, the gravest first, and where they lead.
const CAUSES = { gateway: "#cluster", kv: "#cluster", dispatch: "#cluster", promise: "#promises" };

export class Trouble {
  /** @param {HTMLElement} banner */
  constructor(banner) {
    this.banner = banner;
    /** @type {Record<string, (() => string) | null>} the words of each present cause, in the current language */
    this.present = {};
    onLanguage(() => this.show());
  }

  /** Sets a cause, or ends it. @param {keyof CAUSES} cause @param {(() => string) | null} say */
  set(cause, say) {
    this.present[cause] = say;
    this.show();
  }

  /** Processes an event `cluster` of the stream. */
  note({ has_quorum: hasQuorum, cluster, dispatching }) {
    const joining = new Set(cluster?.change?.nodes.filter((node) => node.role === "joining").map((node) => node.name));
    const nodes = (cluster?.nodes ?? []).filter((node) => !joining.has(node.name));
    const refused = () => (nodes.length ? t("trouble.quorum", { up: nodes.filter((node) => node.up).length, all: nodes.length }) : t("trouble.kv"));
    const alarm = cluster?.alarms?.join(", ");
    if (alarm) this.set("kv", () => t("trouble.alarm", { alarm }));
    else this.set("kv", hasQuorum === false ? refused : null);
    this.set("dispatch", dispatching === false ? () => t("trouble.dispatch") : null);
  }

  show() {
    // Without a gateway, the rest is not known.
    const shown = Object.keys(CAUSES).filter((cause) => this.present[cause] && (cause === "gateway" || !this.present.gateway));
    const words = shown.map((cause) => this.present[cause]());
    // Written only when it differs, because screen readers read it again each time.
    if (this.banner.textContent === words.join("")) return;
    this.banner.replaceChildren(...shown.map((cause, place) => el("a", { href: CAUSES[cause] }, words[place])));
    setTabTitle(words.length ? `⚠ ${words[0]}` : null);
  }
}
