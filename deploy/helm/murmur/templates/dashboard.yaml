{{- if and .Values.dashboard.enabled .Values.training.peers }}
{{- $join := .Values.training.join }}
{{- $pod := dict "root" . "component" "dashboard" "secrets" (list "dashboard-token" (ternary "invitation" "run-key" $join)) }}
{{- if not $join }}
{{- $invitation := dict "name" "MURMUR_INVITATION_FILE" "value" "/srv/state/invitation" }}
{{- $pod = merge $pod (dict "config" true "data" .Values.dataClaim "env" (list $invitation)) }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "murmur.metadata" $pod | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "murmur.labels" $pod | nindent 6 }}
  template:
    metadata:
      labels: {{- include "murmur.labels" $pod | nindent 8 }}
      annotations:
        checksum/run: {{ pick .Values.training "run" "peers" | toJson | sha256sum }}
    spec:
      {{- include "murmur.pod" $pod | nindent 6 }}
      {{- if not $join }}
      initContainers:
        - name: invite
          command:
            - sh
            - -c
            - >-
              murmur invite /srv/config/run.yaml {{- with .Values.training.parent }} --set=parent={{ . }}{{ end }}
              --address={{ .Release.Name }}-bootstrap:{{ .Values.bootstrap.port }} > "$MURMUR_INVITATION_FILE"
          {{- include "murmur.container" $pod | nindent 10 }}
      {{- end }}
      containers:
        - name: dashboard
          command: [murmur, dashboard, --host=0.0.0.0, --port=8787, "--health=0.0.0.0:8786", --wait-timeout=7d]
          ports:
            - {name: http, containerPort: 8787}
            - {name: health, containerPort: 8786}
          {{- include "murmur.probes" $pod | nindent 10 }}
          {{- include "murmur.container" $pod | nindent 10 }}
---
apiVersion: v1
kind: Service
metadata: {{- include "murmur.metadata" $pod | nindent 2 }}
spec:
  selector: {{- include "murmur.labels" $pod | nindent 4 }}
  ports:
    - {name: http, port: 8787, targetPort: http}
{{- end }}
