{{- range $role := list "meta" "storage" "gateway" }}
{{- if (index $.Values $role).replicas }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "holdfast.metadata" (list $ $role) | nindent 2 }}
spec:
  maxUnavailable: 1
  # A pod that is not ready serves nothing, so it must not block the drain of its machine.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      {{- include "holdfast.selector" (list $ $role) | nindent 6 }}
{{- end }}
{{- end }}
