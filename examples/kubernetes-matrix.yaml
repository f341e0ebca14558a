# Runs a matrix in four pods. Afterwards, kubernetes-matrix-merge.yaml checks and merges their results.
#
# Push the image of examples/Containerfile to your registry, and name it in both files. It needs the servers of VERSIONS.
# The storage class has to support ReadWriteMany. Drills that mount disks need privileges, and are skipped here.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: lifeboat-matrix
spec:
  accessModes: [ReadWriteMany]
  resources: { requests: { storage: 20Gi } }
---
apiVersion: batch/v1
kind: Job
metadata:
  name: lifeboat-matrix
spec:
  completionMode: Indexed
  # Change PARTITIONS with it.
  completions: 4
  parallelism: 4
  # An unexpected result fails its index, and the others go on. It needs Kubernetes 1.29.
  backoffLimitPerIndex: 0
  activeDeadlineSeconds: 21600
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
          env:
            - { name: DRILLS, value: core }
            - { name: VERSIONS, value: "2.14.6,2.15.1" }
            - { name: PARTITIONS, value: "4" }
          # Indexes begin at 0, and partitions at 1. Without --jobs, the load of the whole node would decide.
          command:
            - sh
            - -c
            - |
              set -f
              part=$((JOB_COMPLETION_INDEX + 1))
              exec lifeboat drill matrix $DRILLS --server-version "$VERSIONS" --partition "$part/$PARTITIONS" \
                --out "/results/part-$part" --jobs 2 --offline --no-progress --allow-skipped '*'
          resources:
            requests: { cpu: "1", memory: 2Gi }
          volumeMounts:
            - { name: results, mountPath: /results }
            - { name: scratch, mountPath: /tmp }
      volumes:
        - name: results
          persistentVolumeClaim: { claimName: lifeboat-matrix }
        - name: scratch
          emptyDir: {}
