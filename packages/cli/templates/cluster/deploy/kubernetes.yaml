# Three nodes, each with a persistent volume and a stable address:
#
#   kubectl create secret generic seats --from-literal=TROUPE_SECRET=$(openssl rand -hex 32) --from-literal=CONSOLE_TOKEN=$(openssl rand -hex 32)
#   kubectl apply -f deploy/kubernetes.yaml
#   kubectl port-forward seats-0 8080   # the dashboard
#
# Rolling update, which waits until each node is ready:
#
#   kubectl set image statefulset/seats node=REGISTRY/seats:2
apiVersion: v1
kind: Service
metadata: { name: nodes }
spec:
  clusterIP: None
  # Nodes have to find one another before they are ready.
  publishNotReadyAddresses: true
  selector: { app: seats }
  ports: [{ name: troupe, port: 7001 }]
---
apiVersion: apps/v1
kind: StatefulSet
metadata: { name: seats }
spec:
  serviceName: nodes
  replicas: 3
  # Otherwise the second pod waits for the first, which waits for a quorum.
  podManagementPolicy: Parallel
  selector: { matchLabels: { app: seats } }
  template:
    metadata: { labels: { app: seats } }
    spec:
      # Two nodes on one machine would lose the quorum with it. They share a machine only if there are fewer than three.
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: DoNotSchedule
          nodeTaintsPolicy: Honor
          labelSelector: { matchLabels: { app: seats } }
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: { matchLabels: { app: seats } }
      terminationGracePeriodSeconds: 75
      securityContext: { runAsNonRoot: true, runAsUser: 1000, fsGroup: 1000 }
      containers:
        - name: node
          image: seats
          envFrom: [{ secretRef: { name: seats } }]
          env:
            - { name: NAME, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
            # Replicas go to different zones. Kubernetes sets this label since version 1.35; without it, the value is empty.
            - { name: ZONE, valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } } }
            # The address of the pod, which may be one of IPv6.
            - { name: HOST, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
            - { name: CONSOLE_HOST, value: 0.0.0.0 } # for probes and port-forward; '::' on IPv6
            - { name: ADVERTISE, value: 'ws://$(NAME).nodes:7001' }
            - { name: SEEDS, value: 'ws://seats-0.nodes:7001,ws://seats-1.nodes:7001,ws://seats-2.nodes:7001' }
            - { name: CONSOLE_PORT, value: '8080' }
          ports: [{ name: console, containerPort: 8080 }]
          readinessProbe: { httpGet: { path: /readyz, port: console } }
          livenessProbe: { httpGet: { path: /livez, port: console }, initialDelaySeconds: 10 }
          volumeMounts: [{ name: data, mountPath: /app/data }]
  volumeClaimTemplates:
    - metadata: { name: data }
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 1Gi } }
---
# `kubectl drain` evicts one node at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: seats }
spec:
  maxUnavailable: 1
  selector: { matchLabels: { app: seats } }
