apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: runlog
spec:
  # This field cannot change. So Kubernetes rejects this variant while the nodes exist, and the nodes during a restore.
  serviceName: runlog-restore
  replicas: 3
  template:
    spec:
      containers:
        - name: runlog
          # The image has no sleep. This waits for a node that never starts.
          args: [ready, "--server=http://127.0.0.1:4437", --wait=720h]
          # The settings of runlog restore.
          env:
            - name: RUNLOG_ID
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: RUNLOG_DATA
              value: /var/lib/runlog/data
            - name: RUNLOG_BOOTSTRAP
              value: "runlog-0=runlog-0.runlog-nodes:5437@runlog-0.runlog-nodes:4437,\
                runlog-1=runlog-1.runlog-nodes:5437@runlog-1.runlog-nodes:4437,\
                runlog-2=runlog-2.runlog-nodes:5437@runlog-2.runlog-nodes:4437"
          startupProbe: null
          livenessProbe: null
          readinessProbe: null
          lifecycle: null
