# One address for clients, which leads to the kvfronts that are ready.
apiVersion: v1
kind: Service
metadata: { name: kv }
spec:
  selector: { app: kvfront }
  ports: [{ name: kv, port: 9000 }, { name: consul, port: 8500 }]
---
# Pods of other namespaces reach the kvfronts, but no kvstore.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: kvfront-is-public }
spec:
  podSelector: { matchLabels: { app: kvfront } }
  policyTypes: [Ingress]
  ingress: [{ from: [{ namespaceSelector: {} }], ports: [{ port: 9000 }, { port: 8500 }] }]
