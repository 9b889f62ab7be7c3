{{- $serving := .Values.serving }}
{{- if $serving.model }}
{{- $pod := dict "root" . "component" "serving" "secrets" (list "api-key") "data" .Values.dataClaim }}
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "murmur.metadata" $pod | nindent 2 }}
spec:
  {{- if not $serving.autoscaling.enabled }}
  replicas: {{ $serving.replicas }}
  {{- end }}
  selector:
    matchLabels: {{- include "murmur.labels" $pod | nindent 6 }}
  template:
    metadata:
      labels: {{- include "murmur.labels" $pod | nindent 8 }}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8786"
    spec:
      {{- include "murmur.pod" $pod | nindent 6 }}
      containers:
        - name: serve
          command: [murmur, serve, {{ quote $serving.model }}, --host=0.0.0.0, --port=8788, "--health=0.0.0.0:8786"]
          args: {{ include "murmur.args" $serving }}
          ports:
            - {name: http, containerPort: 8788}
            - {name: health, containerPort: 8786}
          lifecycle:
            # Lets the Service drop the pod, and queued requests finish, before SIGTERM refuses them.
            preStop:
              sleep: {seconds: 20}
          {{- include "murmur.probes" $pod | nindent 10 }}
          {{- include "murmur.container" $pod | nindent 10 }}
---
apiVersion: v1
kind: Service
metadata: {{- include "murmur.metadata" $pod | nindent 2 }}
spec:
  selector: {{- include "murmur.labels" $pod | nindent 4 }}
  ports:
    - {name: http, port: 8788, targetPort: http}
{{- with $serving.autoscaling }}
{{- if .enabled }}
{{- if not (or (float64 .queueLength) (float64 .firstTokenP95Seconds)) }}
{{- fail "serving.autoscaling needs a queueLength or a firstTokenP95Seconds above 0" }}
{{- end }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata: {{- include "murmur.metadata" $pod | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ $.Release.Name }}-serving}
  minReplicas: {{ $serving.replicas }}
  maxReplicas: {{ .maxReplicas }}
  metrics:
    {{- range $name, $target := dict "murmur_serve_waiting" .queueLength "murmur_serve_first_token_p95_seconds" .firstTokenP95Seconds }}
    {{- if float64 $target }}
    - type: Pods
      pods:
        metric: {name: {{ $name }}}
        target: {type: AverageValue, averageValue: {{ quote $target }}}
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
