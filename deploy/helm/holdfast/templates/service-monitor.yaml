{{- if .Values.serviceMonitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "holdfast.prefix" . }}
  namespace: {{ quote .Release.Namespace }}
  labels:
    {{- merge (dict) (.Values.serviceMonitor.labels | default dict) (include "holdfast.labels" (list . "monitoring") | fromYaml) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "holdfast.releaseSelector" . | nindent 6 }}
  endpoints:
    - port: http
      path: /metrics
      interval: {{ .Values.serviceMonitor.interval }}
      relabelings:
        # The alerts and dashboards identify a cluster by "job", and its gateways by service="s3".
        - action: replace
          targetLabel: job
          replacement: {{ printf "%s/%s" .Release.Namespace (include "holdfast.prefix" .) | quote }}
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component]
          regex: gateway
          targetLabel: service
          replacement: s3
        # A pod's address changes at each restart, and its name does not.
        - action: replace
          sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
{{- end }}
