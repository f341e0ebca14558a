# Kubernetes Deployment for a continuous backup, and a CronJob that prunes its repository.
#
# examples/Containerfile builds the image. Both secrets have AWS_REGION, AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; only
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
      containers:
        - name: lifeboat
          image: lifeboat:0.1.0
          args:
            - backup
            - account
            - --repo=s3://backups/nats
            - --every=10s
            - --recipient=$(RECIPIENT)
            - --work-dir=/scratch
            - --metrics=/metrics/lifeboat-repo.prom
          envFrom:
            - secretRef: { name: lifeboat-backup }
          resources:
            requests: { cpu: 250m, memory: 256Mi }
          volumeMounts:
            - { name: metrics, mountPath: /metrics }
            - { name: scratch, mountPath: /scratch }
      volumes:
        - name: metrics
          hostPath: { path: /var/lib/node_exporter/textfile, type: DirectoryOrCreate }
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
          containers:
            - name: lifeboat
              image: lifeboat:0.1.0
              args:
                - repo
                - prune
                - --repo=s3://backups/nats
                - --keep=30d
              envFrom:
                - secretRef: { name: lifeboat-prune }
