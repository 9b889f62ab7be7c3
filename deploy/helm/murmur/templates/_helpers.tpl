{{/* Each template takes a dict with `root` and `component`, a top-level key of values.yaml. */}}

{{- define "murmur.labels" -}}
app.kubernetes.io/name: murmur
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
app.kubernetes.io/component: {{ .component }}
{{- end }}

{{/* Optional: `name`. */}}
{{- define "murmur.metadata" -}}
name: {{ .root.Release.Name }}-{{ .name | default .component }}
labels: {{- include "murmur.labels" . | nindent 2 }}
{{- end }}

{{/* Needs `storage`. */}}
{{- define "murmur.claim" -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  {{- include "murmur.metadata" . | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  {{- with .root.Values.storageClass }}
  storageClassName: {{ . | quote }}
  {{- end }}
  resources:
    requests:
      storage: {{ .storage }}
{{- end }}

{{/* Optional: `storage` (the pod has a claim), `secrets` (keys of the Secret), `config` (run.yaml), `data` (a claim's name). */}}
{{- define "murmur.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
imagePullSecrets: {{ toJson .root.Values.imagePullSecrets }}
{{- range $key, $value := pick (get .root.Values .component) "nodeSelector" "tolerations" "affinity" "runtimeClassName" "terminationGracePeriodSeconds" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
volumes:
  - name: state
    {{- if .storage }}
    persistentVolumeClaim:
      claimName: {{ .root.Release.Name }}-{{ .name | default .component }}
    {{- else }}
    emptyDir: {}
    {{- end }}
  {{- if .secrets }}
  - name: secrets
    secret:
      secretName: {{ .root.Values.secret | default .root.Release.Name | quote }}
      items:
        {{- range .secrets }}
        - {key: {{ . }}, path: {{ . }}}
        {{- end }}
  {{- end }}
  {{- if .config }}
  - name: config
    configMap:
      name: {{ .root.Release.Name }}-training
  {{- end }}
  {{- with .data }}
  - name: data
    persistentVolumeClaim: {claimName: {{ quote . }}, readOnly: true}
  {{- end }}
{{- end }}

{{/* Takes the dict of its pod. Optional: `env`. */}}
{{- define "murmur.container" -}}
{{- $own := get .root.Values .component }}
{{- $resources := deepCopy ($own.resources | default dict) }}
{{- with $own.gpus }}
{{- $resources = merge $resources (dict "limits" (dict "nvidia.com/gpu" .)) }}
{{- end -}}
image: {{ required "Set `image` to your build of deploy/Containerfile" .root.Values.image | quote }}
workingDir: /srv/state
resources: {{ toJson $resources }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
env:
  - {name: HOME, value: /srv/state}
  - {name: TMPDIR, value: /srv/state}
  {{- range .secrets }}
  - {name: MURMUR_{{ upper . | replace "-" "_" }}_FILE, value: /srv/secrets/{{ . }}}
  {{- end }}
  {{- range concat (.env | default list) .root.Values.env }}
  - {{ toJson . }}
  {{- end }}
volumeMounts:
  - {name: state, mountPath: /srv/state}
  {{- range $name, $wanted := pick . "secrets" "config" "data" }}
  {{- if $wanted }}
  - {name: {{ $name }}, mountPath: /srv/{{ $name }}, readOnly: true}
  {{- end }}
  {{- end }}
{{- end }}

{{/* Loading a large model can block the event loop, so liveness has two minutes. */}}
{{- define "murmur.probes" -}}
livenessProbe:
  httpGet: {path: /healthz, port: health}
  timeoutSeconds: 5
  failureThreshold: 12
readinessProbe:
  httpGet: {path: /readyz, port: health}
  timeoutSeconds: 5
  periodSeconds: 5
{{- end }}

{{/* Takes a component's values. A container sees its CPU limit but not its request, and would use every core of its node. */}}
{{- define "murmur.args" -}}
{{- $args := toStrings .args }}
{{- $resources := .resources | default dict }}
{{- $cpu := toString (($resources.requests).cpu | default "") }}
{{- if and $cpu (not ($resources.limits).cpu) }}
{{- $cores := divf (trimSuffix "m" $cpu) (ternary 1000 1 (hasSuffix "m" $cpu)) }}
{{- $args = prepend $args (printf "--threads=%d" (max 1 (ceil $cores))) }}
{{- end }}
{{- toJson $args }}
{{- end }}
