// The elements that the parts of the Webhooks view share.

import { ownTenant } from "/dashboard/session.js";
import { partsOf } from "/dashboard/view-parts.js";

export const { addViewWords, word, worded, action, panel, facts } = partsOf("webhooks");

/** Whose row it is, and which key made it. An open installation has neither tenants nor keys. */
export function origin({ tenant, created_by: key }) {
  if (!ownTenant()) return "";
  return word(key ? "origin" : "origin.unknown", { tenant, key: key?.name });
}
