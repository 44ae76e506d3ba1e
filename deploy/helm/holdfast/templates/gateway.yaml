{{- if .Values.gateway.replicas }}
{{- $gateway := list . "gateway" -}}
{{- $values := .Values.gateway -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "holdfast.metadata" $gateway | nindent 2 }}
spec:
  replicas: {{ int $values.replicas }}
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  selector:
    matchLabels:
      {{- include "holdfast.selector" $gateway | nindent 6 }}
  template:
    metadata:
      {{- include "holdfast.podMetadata" $gateway | nindent 6 }}
    spec:
      {{- include "holdfast.podSpec" $gateway | nindent 6 }}
      terminationGracePeriodSeconds: {{ add $values.drainDelaySeconds $values.drainSeconds 5 }}
      containers:
        - name: gateway
          {{- include "holdfast.container" $gateway | nindent 10 }}
          args:
            - s3
            - --listen={{ .Values.listenHost }}:7480
            - --drain-delay={{ int $values.drainDelaySeconds }}s
            - --drain={{ int $values.drainSeconds }}s
            {{- include "holdfast.clientTlsArgs" . | indent 12 }}
            {{- if $values.httpsSecret }}
            - --tls-cert=/etc/holdfast/https/tls.crt
            - --tls-key=/etc/holdfast/https/tls.key
            {{- else if include "holdfast.secure" . }}
            - --tls-cert={{ include "holdfast.gatewayFiles" . }}.pem
            - --tls-key={{ include "holdfast.gatewayFiles" . }}.key
            {{- end }}
            {{- include "holdfast.options" $values.options | indent 12 }}
          {{- include "holdfast.env" $gateway | nindent 10 }}
          ports:
            - {name: s3, containerPort: 7480}
            - {name: http, containerPort: 8480}
          {{- include "holdfast.probes" $gateway | nindent 10 }}
          volumeMounts:
            {{- if $values.httpsSecret }}
            - {name: https, mountPath: /etc/holdfast/https, readOnly: true}
            {{- end }}
            {{- include "holdfast.mounts" . | nindent 12 }}
      volumes:
        {{- with $values.httpsSecret }}
        - name: https
          secret:
            secretName: {{ quote . }}
            defaultMode: 288 # 0440
        {{- end }}
        {{- include "holdfast.volumes" $gateway | nindent 8 }}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "holdfast.metadata" (list . "s3") | nindent 2 }}
  {{- with $values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $values.service.type }}
  {{- if ne $values.service.type "ClusterIP" }}
  externalTrafficPolicy: {{ $values.service.externalTrafficPolicy | default "Local" }}
  {{- end }}
  selector:
    {{- include "holdfast.selector" $gateway | nindent 4 }}
  ports:
    - {name: s3, port: {{ int $values.service.port }}, targetPort: s3}
{{- end }}
