{{/* Names, labels and addresses. A template that takes a list takes the root context and a role. */}}

{{- define "holdfast.prefix" -}}
{{- .Values.fullnameOverride | default (ternary .Release.Name (printf "%s-holdfast" .Release.Name) (contains "holdfast" .Release.Name)) -}}
{{- end }}

{{- define "holdfast.name" -}}
{{ include "holdfast.prefix" (first .) }}-{{ last . }}
{{- end }}

{{- define "holdfast.releaseSelector" -}}
app.kubernetes.io/name: holdfast
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "holdfast.selector" -}}
{{ include "holdfast.releaseSelector" (first .) }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "holdfast.labels" -}}
{{- $root := first . -}}
{{ include "holdfast.selector" . }}
app.kubernetes.io/version: {{ $root.Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ $root.Release.Service }}
{{- end }}

{{- define "holdfast.metadata" -}}
name: {{ include "holdfast.name" . }}
namespace: {{ (first .).Release.Namespace | quote }}
labels:
  {{- include "holdfast.labels" . | nindent 2 }}
{{- end }}

{{/* The DNS name of a role's Service. A pod of a StatefulSet is POD.THIS. */}}
{{- define "holdfast.domain" -}}
{{- $root := first . -}}
{{ include "holdfast.name" . }}.{{ $root.Release.Namespace }}.svc.{{ $root.Values.clusterDomain }}
{{- end }}

{{/* The pods of a StatefulSet, separated by spaces. A pod's name is its node's id. */}}
{{- define "holdfast.pods" -}}
{{- $pods := list -}}
{{- range $i := until (int (index (first .).Values (last .)).replicas) -}}
{{- $pods = append $pods (printf "%s-%d" (include "holdfast.name" $) $i) -}}
{{- end -}}
{{ join " " $pods }}
{{- end }}

{{- define "holdfast.peers" -}}
{{- $meta := list . "meta" -}}
{{- range $i, $pod := splitList " " (include "holdfast.pods" $meta) -}}
{{ if $i }},{{ end }}{{ $pod }}={{ $pod }}.{{ include "holdfast.domain" $meta }}:7400
{{- end -}}
{{- end }}

{{- define "holdfast.metaAddresses" -}}
{{ regexReplaceAll "[^,=]+=" (include "holdfast.peers" .) "" }}
{{- end }}

{{- define "holdfast.masterKeySecret" -}}
{{ .Values.masterKey.existingSecret | default (include "holdfast.name" (list . "master-key")) }}
{{- end }}

{{/* Not empty if the cluster has TLS. */}}
{{- define "holdfast.secure" -}}
{{ if ne .Values.tls.source "none" }}true{{ end }}
{{- end }}
