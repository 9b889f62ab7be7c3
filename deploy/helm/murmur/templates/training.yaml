{{- $training := .Values.training }}
{{- $run := merge (deepCopy $training.run) (dict "data" (dict "partitions" $training.peers)) }}
{{- if and $training.peers (not $training.join) }}
apiVersion: v1
kind: ConfigMap
metadata: {{- include "murmur.metadata" (dict "root" . "component" "training") | nindent 2 }}
data:
  run.yaml: | {{- toYaml $run | nindent 4 }}
{{- end }}
{{- range $rank := until (int $training.peers) }}
{{- $pod := dict "root" $ "component" "training" "name" (printf "peer-%d" $rank) "storage" $training.storage "data" $.Values.dataClaim }}
{{- $pod = merge $pod (dict "secrets" (list (ternary "invitation" "run-key" $training.join)) "config" (not $training.join)) }}
---
{{ include "murmur.claim" $pod }}
---
# A StatefulSet would restart finished peers and hold their GPUs, and an Indexed Job has no volume for each index.
apiVersion: batch/v1
kind: Job
metadata: {{- include "murmur.metadata" $pod | nindent 2 }}
spec:
  # Never two writers on one volume.
  podReplacementPolicy: Failed
  # A pod that gives up waiting for the others counts, so that no GPU is held for ever when one of them has failed.
  backoffLimit: {{ $training.retries }}
  podFailurePolicy:
    rules:
      - action: Ignore
        onPodConditions: [{type: DisruptionTarget, status: "True"}]
      # Another pod mends no wrong option, setting, data, model or invitation. It can neither answer a question (38) nor
      # bring a lost site into the saved model (39). docs/reference/exit-codes.md has all codes.
      - action: FailJob
        onExitCodes:
          containerName: peer
          operator: In
          values: [2, 3, 10, 11, 12, 13, 15, 16, 18, 20, 23, 28, 34, 35, 36, 37, 38, 39, 41]
  template:
    metadata:
      labels: {{- include "murmur.labels" $pod | nindent 8 }}
      annotations:
        # Makes an upgrade fail that would split a running swarm into old and new settings.
        checksum/run: {{ toJson $training.run | sha256sum }}
    spec:
      restartPolicy: Never
      {{- include "murmur.pod" $pod | nindent 6 }}
      containers:
        - name: peer
          command:
            - murmur
            {{- if $training.join }}
            - join
            {{- else }}
            - start
            - /srv/config/run.yaml
            - --partition={{ mod $rank $run.data.partitions }}
            - --wait-for={{ $training.peers }}
            {{- with $training.parent }}
            - --set=parent={{ . }}
            {{- end }}
            {{- end }}
            - --wait-timeout={{ $training.waitTimeout }}
            - --directory=/srv/state/run
            - --name={{ $.Release.Name }}-{{ $pod.name }}
            - --listen=0.0.0.0:4001
            - --bootstrap={{ $.Release.Name }}-bootstrap:{{ $.Values.bootstrap.port }}
            - --no-mdns
            - --health=0.0.0.0:8786
            - --fail-on-interrupt
          args: {{ include "murmur.args" $training }}
          ports:
            - {name: peers, containerPort: 4001}
            - {name: health, containerPort: 8786}
          {{- include "murmur.probes" $pod | nindent 10 }}
          {{- include "murmur.container" $pod | nindent 10 }}
{{- end }}
