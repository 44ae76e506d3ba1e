{{- /* A headless Service for each role. It gives the pods of a StatefulSet their names, and Prometheus its targets. */ -}}
{{- range $role, $ports := dict "meta" (dict "rpc" 7400 "http" 8400) "storage" (dict "rpc" 7410 "http" 8410) "gateway" (dict "http" 8480) "replicator" (dict "http" 8470) }}
{{- if (index $.Values $role).replicas }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "holdfast.metadata" (list $ $role) | nindent 2 }}
spec:
  clusterIP: None
  # A node becomes ready only after the others have reached it by its name.
  publishNotReadyAddresses: true
  selector:
    {{- include "holdfast.selector" (list $ $role) | nindent 4 }}
  ports:
    {{- range $name, $port := $ports }}
    - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }}}
    {{- end }}
{{- end }}
{{- end }}
