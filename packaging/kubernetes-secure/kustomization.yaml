# The three nodes with TLS and access control. Create their Secrets first, as docs/howto/kubernetes.md shows.
# This variant restarts running pods, so apply it to them only while all are ready.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [../kubernetes]
patches:
  - path: certificates.yaml
  # A patch can name an argument only by its position. So add your own arguments at the end of the list.
  - target: {kind: StatefulSet, name: runlog}
    patch: |
      - {op: test, path: /spec/template/spec/containers/0/args/10, value: --insecure}
      - {op: replace, path: /spec/template/spec/containers/0/args/10, value: --secure=/etc/runlog-secure/$(POD_NAME)}
      - {op: test, path: /spec/template/spec/containers/0/args/11, value: --check-origins}
      - {op: remove, path: /spec/template/spec/containers/0/args/11}
