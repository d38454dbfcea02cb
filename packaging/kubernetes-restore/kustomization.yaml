# Three pods that have the volumes of the nodes, but run no node. docs/howto/kubernetes.md restores a backup in them.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../kubernetes]
patches:
  - path: idle.yaml
