// Starts the Protocol view, which steps through scenarios of the KV's protocol.

import { runView } from "/dashboard/api.js";
import { addWords, translate } from "/dashboard/i18n.js";

addWords({ "view.steps": ["Protocol", "Protocollo"] });
translate(document);
runView("steps", "/dashboard/steps/view.js", "/dashboard/steps/view.css");
