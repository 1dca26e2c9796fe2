# The same pods on one node: kind, minikube or Docker Desktop. All copies of the data are then on one disk.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../kubernetes]

patches:
  - target: { kind: Deployment|StatefulSet }
    # With the usual requests, the pods do not fit beside a control plane on two cores.
    patch: |
      - { op: add, path: /spec/template/spec/affinity, value: {} }
      - { op: replace, path: /spec/template/spec/containers/0/resources/requests/cpu, value: 25m }
