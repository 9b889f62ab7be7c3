{{- if .Values.training.peers }}
{{- $pod := dict "root" . "component" "bootstrap" "storage" "1Gi" }}
{{- $port := .Values.bootstrap.port }}
# Keeps the node's identity, which relayed addresses name.
{{ include "murmur.claim" $pod }}
---
apiVersion: apps/v1
kind: Deployment
metadata: {{- include "murmur.metadata" $pod | nindent 2 }}
spec:
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- include "murmur.labels" $pod | nindent 6 }}
  template:
    metadata:
      labels: {{- include "murmur.labels" $pod | nindent 8 }}
    spec:
      {{- include "murmur.pod" $pod | nindent 6 }}
      containers:
        - name: bootstrap
          command:
            - murmur
            - bootstrap
            - --listen=0.0.0.0:{{ $port }}
            {{- with .Values.bootstrap.announce }}
            - {{ printf "--announce=%s" . | quote }}
            {{- end }}
            {{- with .Values.bootstrap.ingress.host }}
            - {{ printf "--announce=https://%s" . | quote }}
            {{- end }}
          ports:
            - {name: peers, containerPort: {{ $port }}, protocol: TCP}
            - {name: stun, containerPort: {{ $port }}, protocol: UDP}
          readinessProbe:
            tcpSocket: {port: peers}
          {{- include "murmur.container" $pod | nindent 10 }}
---
apiVersion: v1
kind: Service
metadata: {{- include "murmur.metadata" $pod | nindent 2 }}
spec:
  selector: {{- include "murmur.labels" $pod | nindent 4 }}
  type: {{ .Values.bootstrap.serviceType }}
  {{- if ne .Values.bootstrap.serviceType "ClusterIP" }}
  # STUN must see the client's own address.
  externalTrafficPolicy: Local
  {{- end }}
  ports:
    - {name: peers, port: {{ $port }}, targetPort: peers, protocol: TCP}
    - {name: stun, port: {{ $port }}, targetPort: stun, protocol: UDP}
{{- with .Values.bootstrap.ingress }}
{{- if .host }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  {{- include "murmur.metadata" $pod | nindent 2 }}
  annotations: {{ toJson .annotations }}
spec:
  {{- with .className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls:
    - {hosts: [{{ quote .host }}], secretName: {{ quote .tlsSecret }}}
  rules:
    - host: {{ quote .host }}
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service: {name: {{ $.Release.Name }}-bootstrap, port: {name: peers}}
{{- end }}
{{- end }}
{{- end }}
