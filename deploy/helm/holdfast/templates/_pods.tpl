{{/* The parts that all pods share. A template that takes a list takes the root context and a role. */}}

{{- define "holdfast.podMetadata" -}}
{{- $values := index (first .).Values (last .) -}}
labels:
  {{- merge (include "holdfast.selector" . | fromYaml) $values.podLabels | toYaml | nindent 2 }}
{{- with $values.podAnnotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "holdfast.podSpec" -}}
{{- $root := first . -}}
{{- $values := index $root.Values (last .) -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  {{- with $root.Values.userId }}
  runAsUser: {{ int . }}
  runAsGroup: {{ int . }}
  fsGroup: {{ int . }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
{{- with $root.Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $key := list "nodeSelector" "tolerations" "priorityClassName" }}
{{- with index $values $key }}
{{ dict $key . | toYaml }}
{{- end }}
{{- end }}
{{ include "holdfast.placement" . }}
{{- end }}

{{/* A volume ties its pod to a zone or a machine permanently, so only pods with volumes get strict rules. */}}
{{- define "holdfast.placement" -}}
{{- $root := first . -}}
{{- $hasVolume := has (last .) (list "meta" "storage") -}}
{{- $selector := include "holdfast.selector" . -}}
{{- if and $hasVolume $root.Values.onePodPerMachine -}}
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels:
            {{- $selector | nindent 12 }}
{{ end -}}
topologySpreadConstraints:
  - topologyKey: kubernetes.io/hostname
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels:
        {{- $selector | nindent 8 }}
  {{- if ne $root.Values.zones.source "none" }}
  - topologyKey: {{ quote $root.Values.zones.label }}
    maxSkew: 1
    whenUnsatisfiable: {{ ternary $root.Values.zones.whenUneven "ScheduleAnyway" $hasVolume }}
    nodeTaintsPolicy: Honor
    labelSelector:
      matchLabels:
        {{- $selector | nindent 8 }}
  {{- end }}
{{- end }}

{{- define "holdfast.container" -}}
{{- $root := first . -}}
image: {{ printf "%s:%s" $root.Values.image.repository (toString ($root.Values.image.tag | default $root.Chart.AppVersion)) | quote }}
imagePullPolicy: {{ $root.Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
resources:
  {{- (index $root.Values (last .)).resources | default dict | toYaml | nindent 2 }}
{{- end }}

{{/* HOLDFAST_META and HOLDFAST_CA also configure the command line in "kubectl exec". */}}
{{- define "holdfast.env" -}}
{{- $root := first . -}}
env:
  - name: POD_NAME
    valueFrom:
      fieldRef:
        fieldPath: metadata.name
  {{- if ne (last .) "replicator" }}
  - name: HOLDFAST_MACHINE
    valueFrom:
      fieldRef:
        fieldPath: spec.nodeName
  {{- end }}
  - name: HOLDFAST_META
    value: {{ include "holdfast.metaAddresses" $root | quote }}
  {{- if include "holdfast.secure" $root }}
  - name: HOLDFAST_CA
    value: /etc/holdfast/tls/ca.pem
  {{- end }}
  {{- with (index $root.Values (last .)).env }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end }}

{{/* The user's options as arguments. Kubernetes expands $(NAME) in an argument, and reads $$ as $. */}}
{{- define "holdfast.options" -}}
{{- range $name, $value := . }}
- {{ printf "--%s=%s" $name (ternary (toString $value) (toJson $value) (kindIs "string" $value)) | replace "$" "$$" | quote }}
{{- end }}
{{- end }}

{{/*
/readyz needs a meta leader, so it must never restart a pod, and the names of pods must not depend on it: see services.yaml.
/livez needs no other pod.
*/}}
{{- define "holdfast.probes" -}}
startupProbe:
  httpGet: {path: /livez, port: http}
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 300
livenessProbe:
  httpGet: {path: /livez, port: http}
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
readinessProbe:
  httpGet: {path: /readyz, port: http}
  {{- /* A gateway that cannot serve must leave its Service soon. */}}
  {{- $isGateway := eq (last .) "gateway" }}
  periodSeconds: {{ ternary 1 2 $isGateway }}
  timeoutSeconds: {{ ternary 1 2 $isGateway }}
  failureThreshold: {{ ternary 2 3 $isGateway }}
{{- end }}

{{- define "holdfast.claimSpec" -}}
accessModes: [ReadWriteOnce]
{{- with .storageClass }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests:
    storage: {{ quote .size }}
{{- end }}

{{/* Not empty if the updater runs. "helm upgrade --reuse-values" from an older chart has no values for it. */}}
{{- define "holdfast.hasUpdater" -}}
{{ if dig "enabled" true (.Values.updater | default dict) }}true{{ end }}
{{- end }}

{{/*
A partition above every ordinal keeps Kubernetes from stopping pods: see files/updater.cjs. The type OnDelete would do the
same, but a server-side apply cannot change an existing StatefulSet to it.
*/}}
{{- define "holdfast.updateStrategy" -}}
updateStrategy:
  type: RollingUpdate
  rollingUpdate:
    partition: {{ if include "holdfast.hasUpdater" . }}1000{{ else }}0{{ end }}
{{- end }}

{{- define "holdfast.apiVolume" -}}
- name: api
  projected:
    sources:
      - serviceAccountToken: {path: token, expirationSeconds: 600}
      - configMap:
          name: kube-root-ca.crt
          items:
            - {key: ca.crt, path: ca.crt}
{{- end }}
