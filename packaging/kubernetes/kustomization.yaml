# The base of ../kubernetes-secure and ../kubernetes-restore. Kustomize allows no variant inside the folder of its base.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [runlog.yaml]
