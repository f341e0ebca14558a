# Merges the results of kubernetes-matrix.yaml. Run it when that job has ended, also if it has failed.
# It fails if a result is unexpected, or if a partition is missing. Its log has the table.
apiVersion: batch/v1
kind: Job
metadata:
  name: lifeboat-matrix-merge
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 1800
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
          command: [sh, -c, "exec lifeboat merge /results/part-* --out /results/merged"]
          volumeMounts:
            - { name: results, mountPath: /results }
      volumes:
        - name: results
          persistentVolumeClaim: { claimName: lifeboat-matrix }
