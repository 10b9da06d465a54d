# A nightly campaign in four parts.
apiVersion: batch/v1
kind: CronJob
metadata: { name: stormglass }
spec:
  schedule: "0 3 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      completionMode: Indexed
      completions: 4
      parallelism: 4
      backoffLimit: 12
      template:
        spec:
          restartPolicy: Never
          containers:
            - name: fuzz
              image: registry.example/stories:latest
              env:
                - { name: STORMGLASS_SHARDS, value: "4" }
                - name: NIGHT              # the same for all parts, another one every night
                  valueFrom: { fieldRef: { fieldPath: "metadata.labels['batch.kubernetes.io/job-name']" } }
              command: [sh, -c]
              args:
                - >-
                  mkdir -p "/nights/$NIGHT" && cd "/nights/$NIGHT" &&
                  exec stormglass fuzz --from "$NIGHT" --seeds 100000 --jobs 4 --memory 1G
                  --json "shard-$JOB_COMPLETION_INDEX.json" --exit-zero
              resources:
                requests: { cpu: "4", memory: 5Gi }
                limits: { memory: 5Gi }    # more than --jobs times --memory
              volumeMounts: [{ name: nights, mountPath: /nights }]
          volumes:
            - name: nights                 # ReadWriteMany
              persistentVolumeClaim: { claimName: stormglass }
