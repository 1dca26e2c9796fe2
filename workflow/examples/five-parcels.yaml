# yaml-language-server: $schema=../../docs/workflow.schema.json
id: five-parcels
description: Flies the parcels of an order. A person approves each heavy one first.
inputs:
  order: string
  from: {type: object, description: "Where the parcels are picked up: lat and lon"}
  parcels: {type: array, description: "Each has a name, a weight in kg, and a place to fly to"}
  limit: {type: number, default: 5, description: Heavier parcels need approval}
business_key: ${input.order}
steps:
  - id: parcels
    for_each: ${input.parcels}
    max_parallel: 5
    # A parcel in the air cannot be recalled, so the others fly on if one is rejected or fails.
    on_failure: continue
    steps:
      - id: approve
        type: human_task
        condition: item.weight > input.limit
        optional: true # A light parcel skips this step, and still flies.
        question: Fly the ${item.name} of order ${input.order}? It weighs ${item.weight} kg.
        timeout: 2h
      - id: order
        depends_on: [approve]
        service: gateway
        action: POST deliveries
        parameters:
          origin: ${input.from}
          destination: ${item.to}
          weight: ${item.weight}
          reference: ${input.order}
        # Cancelling the workflow cancels its orders. After pickup the gateway refuses that, and an operator decides.
        compensate:
          action: DELETE deliveries/${result.id}
          condition: not steps.arrived.result
      - id: arrived
        depends_on: [order]
        service: gateway
        action: GET deliveries/${steps.order.result.id}
        until: result.status in ['delivered', 'failed', 'cancelled']
        expect: result.status == 'delivered'
