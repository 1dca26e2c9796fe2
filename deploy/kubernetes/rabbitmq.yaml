# One broker without a volume: messages are only hints, and everything goes on while it is away.
apiVersion: apps/v1
kind: Deployment
metadata: { name: rabbitmq }
spec:
  replicas: 1
  strategy: { type: Recreate }
  selector: { matchLabels: { app: rabbitmq } }
  template:
    metadata: { labels: { app: rabbitmq } }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The image's user `rabbitmq`.
      securityContext: { runAsNonRoot: true, runAsUser: 999, runAsGroup: 999, seccompProfile: { type: RuntimeDefault } }
      containers:
        - name: rabbitmq
          image: rabbitmq:4.2-management
          env:
            - { name: RABBITMQ_DEFAULT_USER, value: drone }
            - { name: RABBITMQ_DEFAULT_PASS, valueFrom: { secretKeyRef: { name: secrets, key: RABBIT_PASS } } }
          ports: [{ containerPort: 5672 }]
          readinessProbe: { tcpSocket: { port: 5672 } }
          resources: { requests: { cpu: 100m, memory: 256Mi }, limits: { memory: 512Mi } }
          securityContext: { allowPrivilegeEscalation: false, capabilities: { drop: [ALL] } }
---
apiVersion: v1
kind: Service
metadata: { name: rabbitmq }
spec:
  selector: { app: rabbitmq }
  ports: [{ port: 5672 }]
