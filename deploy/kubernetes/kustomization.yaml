# The whole system on three or more nodes. docs/operations/kubernetes.md has the steps.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: dronedispatch

images:
  - name: dronedispatch
    newName: dronedispatch # the image of deploy/Dockerfile in your registry
    newTag: 0.2.0

# Settings of all programs: docs/reference/settings.md
configMapGenerator:
  - name: settings
    options: { immutable: true } # an edit in the cluster would restart nothing
    literals:
      # Change this only to the value that `dronedispatch ring` prints.
      - BACKENDS=a=http://kvstore-0.kvstore:9000,b=http://kvstore-1.kvstore:9000,c=http://kvstore-2.kvstore:9000
      - KV_URL=http://kvfront-0.kvfront:9000,http://kvfront-1.kvfront:9000
      # - CONSUL_LISTEN=[::]:8500 # Consul's API at kvfront:8500; ../kubernetes-kv runs it without the fleet
      - TARGET_URL=http://gateway:8000
      - ROUTES=/api/v1=http://distributor:8300,/api/v1/workflows=http://workflow:8400,/api/v1/workflow-definitions=http://workflow:8400,/api/v1/events=http://workflow:8400,/api/v1/services=http://workflow:8400,/api/v1/metrics/performance=http://workflow:8400
      - SERVICES=gateway=http://lb:8080,distributor=http://distributor:8300/api/v1,workflow=http://workflow:8400/api/v1
      # Names that other namespaces use. Behind a sidecar their requests come from loopback, where unknown names are rejected.
      - HOSTS=lb.dronedispatch,lb.dronedispatch.svc,kv.dronedispatch,kv.dronedispatch.svc
      - STAFF_HOSTS=workflow:8400
      - LB_STATUS_URL=http://lb:8080
      - LB_HEALTH_INTERVAL_SEC=0.2
      - LB_HEALTH_TIMEOUT_MS=500
      - LB_HEALTH_FALL=2
      - RABBIT_URL=amqp://rabbitmq:5672/%2f
      - RABBIT_USER=drone

resources:
  - kvstore.yaml
  - kvfront.yaml
  - gateway.yaml
  - lb.yaml
  - dispatcher.yaml
  - drone-sim.yaml
  - distributor.yaml
  - workflow.yaml
  - rabbitmq.yaml
  - network-policy.yaml
