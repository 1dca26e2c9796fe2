// Whose rows the user of the Webhooks view may read and change.

import { mayOperate, ownTenant } from "/dashboard/session.js";
import { get } from "/dashboard/view-api.js";

/** Whether a row belongs to the user's tenant. Those of other tenants can only be read. */
export const isOwn = ({ tenant }) => !ownTenant() || !tenant || tenant === ownTenant();

export const mayChange = (row) => mayOperate() && isOwn(row);

/** Only staff log in to this page, and those of the tenant `default` read the others' rows. */
export const seesAllTenants = () => ownTenant() === "default";

/** The whole of a listed `row`, which is at `path`. */
export const getWhole = (path, row) => get(path, { tenant: !isOwn(row) && row.tenant });
