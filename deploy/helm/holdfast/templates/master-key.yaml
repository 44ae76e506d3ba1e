{{- if not .Values.masterKey.existingSecret }}
{{- $stored := lookup "v1" "Secret" .Release.Namespace (include "holdfast.masterKeySecret" .) | dig "data" "master.key" "" -}}
apiVersion: v1
kind: Secret
metadata:
  {{- include "holdfast.metadata" (list . "master-key") | nindent 2 }}
  annotations:
    # The volumes survive "helm uninstall", and their access keys and encrypted objects need this key.
    helm.sh/resource-policy: keep
# A render without access to the cluster generates another key. The API server then refuses it.
immutable: true
data:
  master.key: {{ $stored | default (randBytes 32 | b64enc) | quote }}
{{- end }}
