// Starts the Webhooks view. The other views do not wait for its files.

import { runView } from "/dashboard/api.js";

runView("webhooks", "/dashboard/webhooks/view.js", "/dashboard/webhooks/view.css");
