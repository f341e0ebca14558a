# Kubernetes Deployment for a continuous backup, and a CronJob that prunes its repository.
#
# Push the image of a release, or that of examples/Containerfile, to your registry, and name it below.
#
# Both secrets have AWS_REGION, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; only
# the key of `lifeboat-prune` may delete. `lifeboat-backup` also has NATS_URL, NATS_USER, NATS_PASSWORD, and a public key of
# age in RECIPIENT.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: jetstream-backup
spec:
  # The two writers of a rolling update lose nothing.
  replicas: 1
  selector:
    matchLabels: { app: jetstream-backup }
  template:
    metadata:
      labels: { app: jetstream-backup }
    spec:
      automountServiceAccountToken: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: { type: RuntimeDefault }
      containers:
        - name: lifeboat
          image: registry.example/lifeboat:0.3.0
          securityContext:
            allowPrivilegeEscalation: false
            capabilities: { drop: [ALL] }
          args:
            - backup
            - account
            - --repo=s3://backups/nats
            - --every=10s
            - --recipient=$(RECIPIENT)
            - --work-dir=/scratch
            - --listen=0.0.0.0:9464
            - --give-up-after=10m
          ports:
            - { name: metrics, containerPort: 9464 }
          # /health is for your monitoring: it fails while a stream has no leader, which a restart would not mend.
          livenessProbe:
            httpGet: { path: /metrics, port: metrics }
            timeoutSeconds: 5
            failureThreshold: 30
          envFrom:
            - secretRef: { name: lifeboat-backup }
          resources:
            requests: { cpu: 250m, memory: 256Mi }
          volumeMounts:
            - { name: scratch, mountPath: /scratch }
      volumes:
        # The first point needs twice the size of the compressed account.
        - name: scratch
          emptyDir: { sizeLimit: 50Gi }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: jetstream-backup-prune
spec:
  schedule: "15 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      template:
        spec:
          restartPolicy: Never
          automountServiceAccountToken: false
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: lifeboat
              image: registry.example/lifeboat:0.3.0
              securityContext:
                allowPrivilegeEscalation: false
                capabilities: { drop: [ALL] }
              args:
                - repo
                - prune
                - --repo=s3://backups/nats
                - --keep=30d
              envFrom:
                - secretRef: { name: lifeboat-prune }
