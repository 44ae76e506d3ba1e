{{- if .Values.replicator.replicas }}
{{- $replicator := list . "replicator" -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "holdfast.metadata" $replicator | nindent 2 }}
spec:
  replicas: {{ int .Values.replicator.replicas }}
  selector:
    matchLabels:
      {{- include "holdfast.selector" $replicator | nindent 6 }}
  template:
    metadata:
      {{- include "holdfast.podMetadata" $replicator | nindent 6 }}
    spec:
      {{- include "holdfast.podSpec" $replicator | nindent 6 }}
      terminationGracePeriodSeconds: 30
      containers:
        - name: replicator
          {{- include "holdfast.container" $replicator | nindent 10 }}
          args:
            - replicator
            - --id=$(POD_NAME)
            - --http={{ .Values.listenHost }}:8470
            {{- include "holdfast.clientTlsArgs" . | indent 12 }}
            {{- include "holdfast.options" .Values.replicator.options | indent 12 }}
          {{- include "holdfast.env" $replicator | nindent 10 }}
          ports:
            - {name: http, containerPort: 8470}
          {{- include "holdfast.probes" $replicator | nindent 10 }}
          volumeMounts:
            {{- include "holdfast.mounts" . | nindent 12 }}
      volumes:
        {{- include "holdfast.volumes" (list . "gateway") | nindent 8 }}
{{- end }}
