# Pods of other namespaces reach only lb.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: { name: only-lb-is-public }
spec:
  podSelector: { matchExpressions: [{ key: app, operator: NotIn, values: [lb] }] }
  policyTypes: [Ingress]
  ingress: [{ from: [{ podSelector: {} }] }]
