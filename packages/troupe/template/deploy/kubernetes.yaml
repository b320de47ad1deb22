# Needs Kubernetes 1.27 or later. Set the image, then run: kubectl apply -f deploy/kubernetes.yaml
# The nodes find each other through PostgreSQL, so they need no headless Service and no volume.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop
spec:
  replicas: 3
  minReadySeconds: 5
  strategy:
    rollingUpdate: { maxSurge: 1, maxUnavailable: 0 }
  selector:
    matchLabels: { app: shop }
  template:
    metadata:
      labels: { app: shop }
    spec:
      # Covers draining requests, handing entities over and leaving the cluster.
      terminationGracePeriodSeconds: 120
      # A Service named troupe would otherwise set TROUPE_PORT.
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: shop }
          # Counts only the pods of one revision. Otherwise a rollout can leave two new pods on one machine.
          matchLabelKeys: [pod-template-hash]
      containers:
        - name: app
          image: shop:1
          envFrom:
            - secretRef: { name: shop }
          env:
            # Read for each new connection, so a rotated password needs no restart.
            - { name: TROUPE_STORE_PASSWORD_FILE, value: /etc/database/password }
            # Probes and the Service use the pod's address, which may be IPv6 or IPv4.
            - { name: TROUPE_HOST, value: '::' }
            - name: TROUPE_ADVERTISED_HOST
              valueFrom:
                fieldRef: { fieldPath: status.podIP }
            # During a rollout or rollback, shards then move only to the new pods.
            - name: TROUPE_APP_VERSION
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['pod-template-hash']" }
          ports:
            - { name: http, containerPort: 7070 }
            - { name: cluster, containerPort: 2551 }
          livenessProbe:
            httpGet: { path: /_troupe/alive, port: http }
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /_troupe/ready, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          resources:
            requests: { cpu: 500m, memory: 512Mi }
            limits: { memory: 1Gi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            # For the temporary files of your app and its packages. A node starts without it.
            - { name: tmp, mountPath: /tmp }
            # Without subPath, which would keep Kubernetes from updating the file.
            - { name: database, mountPath: /etc/database, readOnly: true }
      volumes:
        - { name: tmp, emptyDir: {} }
        - { name: database, secret: { secretName: shop-database } }
---
apiVersion: v1
kind: Service
metadata:
  name: shop
spec:
  selector: { app: shop }
  ports:
    - { name: http, port: 80, targetPort: http }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: shop
spec:
  maxUnavailable: 1
  # Otherwise the pods of a broken app, which are never ready, block the drain of their machines.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels: { app: shop }
