# Three nodes on Kubernetes. docs/operate/kubernetes.md says how to found their cluster, and how to replace a lost one.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: quorate
spec:
  serviceName: quorate-peers
  replicas: 3
  # No founder is ready before `quorate init`, which needs all of them. So a start in order would never end.
  podManagementPolicy: Parallel
  # With Parallel, a rolling update deletes a ready pod beside a sick one. `quorate-rollout` replaces the pods instead.
  updateStrategy: {type: OnDelete, rollingUpdate: null}
  selector:
    matchLabels: {app: quorate}
  template:
    metadata:
      labels: {app: quorate}
    spec:
      # The variables of the service `quorate` would look like settings.
      enableServiceLinks: false
      automountServiceAccountToken: false
      # A node that stops may repair files for 20 election timeouts.
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: quorate}
      containers:
        - name: quorate
          # Write the name under which your cluster finds the image.
          image: quorate:local
          command: [quorate-pod, serve]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: POD_DOMAIN
              value: quorate-peers.$(POD_NAMESPACE).svc
            - name: POD_HOST
              value: $(POD_NAME).$(POD_DOMAIN)
            # Keep this list as it is once the cluster has begun.
            - name: POD_FOUNDERS
              value: quorate-0.$(POD_DOMAIN) quorate-1.$(POD_DOMAIN) quorate-2.$(POD_DOMAIN)
            # The names by which clients reach a pod. Its certificate for clients has them.
            - name: POD_SERVICE
              value: quorate.$(POD_NAMESPACE)
            - name: POD_CLIENT_HOSTS
              value: "quorate,$(POD_SERVICE),$(POD_SERVICE).svc,$(POD_SERVICE).svc.cluster.local,\
                $(POD_NAME).quorate-peers,$(POD_HOST),$(POD_HOST).cluster.local,localhost"
            # Each pod signs its certificates with this authority, and writes its settings to this file.
            - {name: POD_AUTHORITY, value: /etc/quorate/authority}
            - {name: POD_ADMIN, value: "127.0.0.1:8379"}
            - {name: QUORATE_CONFIG, value: /run/quorate/quorate.toml}
            # Turns TLS between the nodes off. A cluster that runs without TLS needs this to update pod by pod.
            # - {name: QUORATE_TRUST_NODE_NETWORK, value: "true"}
            # Turns TLS for clients off. A cluster whose clients have no TLS needs this to keep serving them.
            # - {name: QUORATE_ALLOW_UNENCRYPTED_CLIENTS, value: "true"}
            - {name: QUORATE_CLUSTER, value: shop-4f1c09}
            - {name: QUORATE_LISTEN, value: "0.0.0.0:7000"}
            - {name: QUORATE_CLIENTS, value: "0.0.0.0:6379"}
            - {name: QUORATE_SENTINEL, value: "0.0.0.0:26379"}
            - {name: QUORATE_MONITOR, value: "0.0.0.0:9379"}
            - {name: QUORATE_LOG_FORMAT, value: json}
            - name: QUORATE_PASSWORD
              valueFrom: {secretKeyRef: {name: quorate, key: password}}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: sentinel, containerPort: 26379}
            - {name: peers, containerPort: 7000}
            - {name: monitor, containerPort: 9379}
          # The service may send new clients for a moment after the pod's deletion.
          lifecycle:
            preStop:
              exec: {command: [sleep, "5"]}
          startupProbe:
            httpGet: {path: /health, port: monitor}
            periodSeconds: 2
            failureThreshold: 150
          # Not /ready: a restart does not bring a lost majority back.
          livenessProbe:
            httpGet: {path: /health, port: monitor}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # A new pod counts for the disruption budget only once its peers have found its new address.
          readinessProbe:
            httpGet: {path: "/ready?peers", port: monitor}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 3
          resources:
            requests: {cpu: 500m, memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/quorate}
            - {name: authority, mountPath: /etc/quorate/authority, readOnly: true}
            - {name: run, mountPath: /run/quorate}
            - {name: tmp, mountPath: /tmp}
      volumes:
        # Only a cluster without TLS starts without this secret.
        - name: authority
          secret: {secretName: quorate-authority, optional: true, defaultMode: 288} # 0440
        - {name: run, emptyDir: {medium: Memory, sizeLimit: 1Mi}}
        - {name: tmp, emptyDir: {}}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 4Gi}
---
# Gives each pod a name. Founders and new nodes must be found before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: quorate-peers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: quorate}
  ports:
    - {name: peers, port: 7000, targetPort: peers}
    - {name: monitor, port: 9379, targetPort: monitor}
---
# Sends each client to a node that is ready.
apiVersion: v1
kind: Service
metadata:
  name: quorate
spec:
  selector: {app: quorate}
  ports:
    - {name: redis, port: 6379, targetPort: redis}
    - {name: sentinel, port: 26379, targetPort: sentinel}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: quorate
spec:
  maxUnavailable: 1
  # Otherwise nothing could replace the pods of a cluster in which all of them crash.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: {app: quorate}
---
# Only nodes need the port for nodes. Without TLS, nothing else guards it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: quorate
spec:
  podSelector:
    matchLabels: {app: quorate}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: redis}, {port: sentinel}, {port: monitor}]
    - ports: [{port: peers}]
      from:
        - podSelector:
            matchLabels: {app: quorate}
