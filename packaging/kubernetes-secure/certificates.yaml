# All pods have one template, so each mounts the Secrets of all nodes. With subPathExpr, a pod would see only its own, but
# never a renewed certificate. The optional Secrets are for a cluster that grows to five nodes.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: runlog
spec:
  template:
    spec:
      containers:
        - name: runlog
          volumeMounts:
            - {name: runlog-0, mountPath: /etc/runlog-secure/runlog-0, readOnly: true}
            - {name: runlog-1, mountPath: /etc/runlog-secure/runlog-1, readOnly: true}
            - {name: runlog-2, mountPath: /etc/runlog-secure/runlog-2, readOnly: true}
            - {name: runlog-3, mountPath: /etc/runlog-secure/runlog-3, readOnly: true}
            - {name: runlog-4, mountPath: /etc/runlog-secure/runlog-4, readOnly: true}
      volumes:
        - {name: runlog-0, secret: {secretName: runlog-0}}
        - {name: runlog-1, secret: {secretName: runlog-1}}
        - {name: runlog-2, secret: {secretName: runlog-2}}
        - {name: runlog-3, secret: {secretName: runlog-3, optional: true}}
        - {name: runlog-4, secret: {secretName: runlog-4, optional: true}}
