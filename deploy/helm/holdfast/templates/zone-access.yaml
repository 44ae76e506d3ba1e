{{- if eq .Values.zones.source "node" }}
{{- $storage := list . "storage" -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "holdfast.metadata" $storage | nindent 2 }}
automountServiceAccountToken: false
{{- if .Values.zones.createClusterRole }}
{{- $role := printf "%s:%s-zone" .Release.Namespace (include "holdfast.prefix" .) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ quote $role }}
  labels:
    {{- include "holdfast.labels" $storage | nindent 4 }}
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ quote $role }}
  labels:
    {{- include "holdfast.labels" $storage | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: {{ quote $role }}
subjects:
  - kind: ServiceAccount
    name: {{ include "holdfast.name" $storage }}
    namespace: {{ quote .Release.Namespace }}
{{- end }}
{{- end }}
