# Kubernetes CronJob that tests the newest backup every morning, outside of the production cluster.
#
# Push the image of a release, or that of examples/Containerfile, to your registry, and name it below. The user 65532 has to be
# able to read the backups.
#
# The job fails with every exit code except 0:
# 10 if a check failed, 11 if one was inconclusive, others if the test could not run.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: jetstream-restore-test
spec:
  schedule: "30 6 * * *"
  concurrencyPolicy: Forbid
  failedJobsHistoryLimit: 7
  jobTemplate:
    spec:
      backoffLimit: 0
      activeDeadlineSeconds: 7200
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
                - restore
                - test
                - /backups/nightly
                - --max-age=26h
                - --max-recovery-time=30m
                - --metrics=/metrics/lifeboat.prom
                - --artifacts=/artifacts
                - --offline
                - --no-progress
              env:
                # Disks of the temporary cluster. They need space for all streams, times their replicas.
                - name: TMPDIR
                  value: /scratch
              resources:
                requests:
                  cpu: "1"
                  memory: 1Gi
              volumeMounts:
                - { name: backups, mountPath: /backups, readOnly: true }
                - { name: artifacts, mountPath: /metrics, subPath: metrics }
                - { name: artifacts, mountPath: /artifacts }
                - { name: scratch, mountPath: /scratch }
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: jetstream-backups, readOnly: true }
            - name: artifacts
              persistentVolumeClaim: { claimName: restore-test-artifacts }
            - name: scratch
              emptyDir: { sizeLimit: 50Gi }
