// Starts the Cluster view. Its code comes after the rest of the page, so that it does not delay the map. Unlike the other views, it does
// not wait until it is shown: it is needed most when no gateway can serve it.

import "/dashboard/cluster-words.js";
import "/dashboard/cluster-change-words.js";
import "/dashboard/cluster-diagram-words.js";
import { isShown } from "/dashboard/address.js";
import { byId } from "/dashboard/dom.js";
import { translate } from "/dashboard/i18n.js";

function load() {
  import("/dashboard/cluster.js").catch((error) => {
    // Browsers do not retry a failed import.
    console.error(error);
    byId("diagnosis-explanation").dataset.i18n = "view.unloaded";
    translate(byId("diagnosis"));
  });
}

translate(document);
if (isShown("cluster")) load();
else addEventListener("load", load);
