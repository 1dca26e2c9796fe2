// A workflow that a new user can start from the empty list.

import { City } from "/dashboard/city.js";
import { currentCity } from "/dashboard/city-feed.js";
import { notice } from "/dashboard/notice.js";
import { request } from "/dashboard/request.js";
import { send } from "/dashboard/view-api.js";
import { go, runAddress, word } from "/dashboard/workflows/parts.js";

const STEPS = [
  { id: "approval", type: "human_task", question: "Order this flight?" },
  {
    id: "order",
    depends_on: ["approval"],
    service: "gateway",
    action: "POST deliveries",
    parameters: { origin: `\${input.origin}`, destination: `\${input.destination}`, weight: 1 },
    compensate: { action: `DELETE deliveries/\${result.id}`, condition: "not steps.delivered.result" },
  },
  {
    id: "delivered",
    depends_on: ["order"],
    service: "gateway",
    action: `GET deliveries/\${steps.order.result.id}`,
    until: "result.status in ['delivered', 'failed', 'cancelled']",
    expect: "result.status == 'delivered'",
  },
];

/** Starts it with a trip that suits the city, and opens its first step. */
export async function startExample() {
  if ((await request("/fleet/kind")).kind === "real") return notice(() => word("example.realFleet"));
  const trip = (currentCity() ?? new City(await request("/zones"))).exampleTrip();
  if (!trip) return notice(() => word("example.noTrip"));
  const run = await send("POST", "/workflows", { id: "example", steps: STEPS, input: trip });
  go(runAddress(run.workflow_id, STEPS[0].id));
}
