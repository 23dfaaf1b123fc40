# Six Tessera nodes, three primaries with a replica each:  kubectl apply -k conf/kubernetes
#
# Every pod keeps its own volume, and with it its identity in the cluster; its address may be another one after each start.
# Clients within Kubernetes connect to tessera:6379 with a cluster-aware library.

# For clients: any node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: tessera
  labels: {app.kubernetes.io/name: tessera}
spec:
  selector: {app.kubernetes.io/name: tessera, app.kubernetes.io/component: node}
  ports:
    - {name: client, port: 6379, targetPort: client}
---
# For the nodes among themselves: names that do not wait for readiness, which itself needs the bus.
apiVersion: v1
kind: Service
metadata:
  name: tessera-nodes
  labels: {app.kubernetes.io/name: tessera}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: tessera, app.kubernetes.io/component: node}
  ports:
    - {name: client, port: 6379, targetPort: client}
    - {name: bus, port: 16379, targetPort: bus}
---
# One node at a time: a drain waits until the one before is in sync again. A pod that is not ready may always be evicted,
# because its data stays on its volume.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tessera
  labels: {app.kubernetes.io/name: tessera}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app.kubernetes.io/name: tessera, app.kubernetes.io/component: node}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: tessera
  labels: {app.kubernetes.io/name: tessera}
spec:
  serviceName: tessera-nodes
  replicas: 6
  # All at once: no node is ready before the cluster is ok.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app.kubernetes.io/name: tessera, app.kubernetes.io/component: node}
  template:
    metadata:
      labels: {app.kubernetes.io/name: tessera, app.kubernetes.io/component: node}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9121"}
    spec:
      # Enough for preStop, and then to hand over to a replica, or to write what is left to write.
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      # Over zones, then machines, as far as there are several. Which pods are of one shard changes with every hand-over, so
      # with fewer than six machines a look at CLUSTER SHARDS is worth while.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: tessera, app.kubernetes.io/component: node}
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: tessera, app.kubernetes.io/component: node}
      containers:
        - name: tessera
          image: tessera
          imagePullPolicy: IfNotPresent
          args:
            - /etc/tessera/tessera.conf
            - --cluster-announce-hostname
            - $(POD_NAME).tessera-nodes
            # Behind the proxy of a service mesh, the other nodes cannot see where a connection comes from.
            - --cluster-announce-ip
            - $(POD_IP)
            - --replica-announce-ip
            - $(POD_IP)
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            # kubectl create secret generic tessera --from-literal=password=..., before the first apply
            - name: TESSERA_PASSWORD
              valueFrom: {secretKeyRef: {name: tessera, key: password, optional: true}}
            - name: TESSERA_USER  # whose password it is, if not that of `default`
              valueFrom: {secretKeyRef: {name: tessera, key: user, optional: true}}
          ports:
            - {name: client, containerPort: 6379}
            - {name: bus, containerPort: 16379}
            - {name: metrics, containerPort: 9121}
          lifecycle:
            preStop:
              exec:
                # Services hear of a pod's end a little later than the pod: it serves until they have. And a rollout does not
                # heed the disruption budget: if the node that could take over is away for a drain, it is waited for.
                command:
                  - sh
                  - -c
                  - sleep 5; timeout 60 sh -c 'until tessera-health spare; do sleep 1; done'; true
          # A node that loads its data is alive: it answers, though only LOADING.
          livenessProbe:
            httpGet: {path: /healthz, port: metrics}
            initialDelaySeconds: 10
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # Loaded, in sync with its primary, all slots served.
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          resources:
            requests: {cpu: 250m, memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: configuration, mountPath: /etc/tessera}
      volumes:
        - name: configuration
          configMap: {name: tessera}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 4Gi}
---
# Joins the nodes once; applied again it finds them joined.
apiVersion: batch/v1
kind: Job
metadata:
  name: tessera-create
  labels: {app.kubernetes.io/name: tessera}
spec:
  backoffLimit: 10
  ttlSecondsAfterFinished: 600  # a job that is still there cannot be applied with another image
  template:
    metadata:
      labels: {app.kubernetes.io/name: tessera, app.kubernetes.io/component: creator}
    spec:
      restartPolicy: OnFailure
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: create
          image: tessera
          imagePullPolicy: IfNotPresent
          args:
            - create-cluster
            - --replicas
            - "1"
            - tessera-0.tessera-nodes:6379
            - tessera-1.tessera-nodes:6379
            - tessera-2.tessera-nodes:6379
            - tessera-3.tessera-nodes:6379
            - tessera-4.tessera-nodes:6379
            - tessera-5.tessera-nodes:6379
          env:
            - name: TESSERA_PASSWORD
              valueFrom: {secretKeyRef: {name: tessera, key: password, optional: true}}
            - name: TESSERA_USER  # whose password it is, if not that of `default`
              valueFrom: {secretKeyRef: {name: tessera, key: user, optional: true}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
