# Three runlog nodes:
#
#   kubectl create namespace runlog
#   kubectl apply -n runlog -f runlog.yaml
#
# Set the image first. docs/howto/kubernetes.md is the guide.

# Each pod reads the file with its name. To replace or add a node, its file gets "join" instead of "bootstrap".
apiVersion: v1
kind: ConfigMap
metadata:
  name: runlog
  labels: {app.kubernetes.io/name: runlog}
data:
  runlog-0.json: |
    {
      "bootstrap": [
        "runlog-0=runlog-0.runlog-nodes:5437@runlog-0.runlog-nodes:4437",
        "runlog-1=runlog-1.runlog-nodes:5437@runlog-1.runlog-nodes:4437",
        "runlog-2=runlog-2.runlog-nodes:5437@runlog-2.runlog-nodes:4437"
      ]
    }
  runlog-1.json: |
    {
      "bootstrap": [
        "runlog-0=runlog-0.runlog-nodes:5437@runlog-0.runlog-nodes:4437",
        "runlog-1=runlog-1.runlog-nodes:5437@runlog-1.runlog-nodes:4437",
        "runlog-2=runlog-2.runlog-nodes:5437@runlog-2.runlog-nodes:4437"
      ]
    }
  runlog-2.json: |
    {
      "bootstrap": [
        "runlog-0=runlog-0.runlog-nodes:5437@runlog-0.runlog-nodes:4437",
        "runlog-1=runlog-1.runlog-nodes:5437@runlog-1.runlog-nodes:4437",
        "runlog-2=runlog-2.runlog-nodes:5437@runlog-2.runlog-nodes:4437"
      ]
    }
---
# The address for clients: http://runlog:4437. It leads to the nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: runlog
  labels: {app.kubernetes.io/name: runlog}
spec:
  selector: {app.kubernetes.io/name: runlog}
  ports:
    - {name: http, port: 4437, targetPort: http}
---
# Gives each pod a name that stays the same when its address changes. A node needs it before it is ready.
apiVersion: v1
kind: Service
metadata:
  name: runlog-nodes
  labels: {app.kubernetes.io/name: runlog}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: runlog}
  ports:
    - {name: http, port: 4437, targetPort: http}
    - {name: raft, port: 5437, targetPort: raft}
    - {name: metrics, port: 9437, targetPort: metrics}
---
# Two of three nodes must run, so at most one may be evicted, as by kubectl drain. This does not limit a rollout.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: runlog
  labels: {app.kubernetes.io/name: runlog}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: runlog}
---
# There is no access control. Only pods of this namespace reach the API, and only nodes reach the port between the nodes.
# Prometheus can be in any namespace: its port serves only metrics and health checks.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: runlog
  labels: {app.kubernetes.io/name: runlog}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: runlog}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: {}
      ports:
        - {port: http}
    - from:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: runlog}
      ports:
        - {port: raft}
    - from:
        - namespaceSelector: {}
      ports:
        - {port: metrics}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: runlog
  labels: {app.kubernetes.io/name: runlog}
spec:
  serviceName: runlog-nodes
  replicas: 3
  # No node is ready before a majority runs, so all must start together. With this policy, a rollout can delete a pod
  # while another one is down. So apply a change or restart the pods only while all of them are ready.
  # The feature gate MaxUnavailableStatefulSet prevents this, but its default differs between versions of Kubernetes.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: runlog}
  template:
    metadata:
      labels: {app.kubernetes.io/name: runlog}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "9437"
    spec:
      # Longer than the preStop hook and the orderly end of a node together.
      terminationGracePeriodSeconds: 60
      enableServiceLinks: false # its variables begin with RUNLOG_, as the settings of a node do
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway # DoNotSchedule, if the cluster has at least three machines
          labelSelector:
            matchLabels: {app.kubernetes.io/name: runlog}
      containers:
        - name: runlog
          image: runlog # the image that you built
          args:
            - serve
            - --config=/etc/runlog/$(POD_NAME).json
            - --id=$(POD_NAME)
            - --data=/var/lib/runlog/data
            - --http=0.0.0.0:4437
            - --raft=0.0.0.0:5437
            - --advertise-http=$(POD_NAME).runlog-nodes:4437
            - --advertise-raft=$(POD_NAME).runlog-nodes:5437
            - --metrics-addr=0.0.0.0:9437
            - --log-format=json
            - --insecure
            - --check-origins # a browser reaches a forwarded port
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
          envFrom:
            - secretRef: {name: runlog-archive, optional: true} # the bucket and its credentials
          ports:
            - {name: http, containerPort: 4437}
            - {name: raft, containerPort: 5437}
            - {name: metrics, containerPort: 9437}
          # The probes use the port that never has TLS. A node with a long log needs time before it answers.
          startupProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 2
          lifecycle:
            # The node still serves while the load balancers learn that it will stop. Then SIGTERM ends it in order.
            # Before Kubernetes 1.30, leave this out.
            preStop:
              sleep: {seconds: 5}
          resources:
            requests: {cpu: 500m, memory: 1Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/runlog}
            - {name: config, mountPath: /etc/runlog, readOnly: true}
            - {name: tmp, mountPath: /tmp} # for runlog verify and runlog import
      volumes:
        - name: config
          configMap: {name: runlog}
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
