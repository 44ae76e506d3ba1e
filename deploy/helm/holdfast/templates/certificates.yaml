{{- if eq .Values.tls.source "cert-manager" }}
{{- $settings := .Values.tls.certManager }}
{{- $cluster := $settings.cluster | default (printf "%s.%s" (include "holdfast.prefix" .) .Release.Namespace | trunc 63) }}
{{- $roles := list "meta" "storage" }}
{{- if or .Values.gateway.replicas .Values.replicator.replicas }}
{{- $roles = append $roles "gateway" }}
{{- end }}
{{- range $role := $roles }}
{{- range $node := splitList " " (include "holdfast.certifiedNodes" (list $ $role)) }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $node }}
  namespace: {{ quote $.Release.Namespace }}
  labels:
    {{- include "holdfast.labels" (list $ $role) | nindent 4 }}
spec:
  secretName: {{ $node }}-tls
  commonName: {{ $node }}
  uris:
    - spiffe://{{ $cluster }}/{{ $role }}/{{ $node }}
  dnsNames:
    {{- if eq $role "gateway" }}
    {{- $service := include "holdfast.name" (list $ "s3") }}
    - {{ include "holdfast.domain" (list $ "s3") }}
    - {{ $service }}.{{ $.Release.Namespace }}.svc
    - {{ $service }}.{{ $.Release.Namespace }}
    - {{ $service }}
    {{- range $.Values.gateway.hosts }}
    - {{ quote . }}
    {{- end }}
    {{- else }}
    - {{ $node }}.{{ include "holdfast.domain" (list $ $role) }}
    {{- end }}
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  duration: {{ $settings.duration }}
  renewBefore: {{ $settings.renewBefore }}
  issuerRef:
    {{- toYaml $settings.issuerRef | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}
