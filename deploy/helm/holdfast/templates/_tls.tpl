{{/*
Certificates. The pods of a StatefulSet all mount the same volumes, so a role's volume has the files of all its nodes, named
as by "holdfast cert issue". A subPath could hide the other nodes' files, but would never receive a renewed certificate.
A template that takes a list takes the root context and a role.
*/}}

{{/* The NODE of each certificate of a role, separated by spaces. Gateways and replicators share one certificate. */}}
{{- define "holdfast.certifiedNodes" -}}
{{ if eq (last .) "gateway" }}{{ include "holdfast.name" . }}{{ else }}{{ include "holdfast.pods" . }}{{ end }}
{{- end }}

{{- define "holdfast.nodeTlsArgs" -}}
{{- if include "holdfast.secure" (first .) }}
- --tls-ca=/etc/holdfast/tls/ca.pem
- --tls-cert=/etc/holdfast/tls/{{ last . }}-$(POD_NAME).pem
- --tls-key=/etc/holdfast/tls/{{ last . }}-$(POD_NAME).key
{{- end }}
{{- end }}

{{/* The path of the gateway's files, without the extension. */}}
{{- define "holdfast.gatewayFiles" -}}
/etc/holdfast/tls/gateway-{{ include "holdfast.name" (list . "gateway") }}
{{- end }}

{{- define "holdfast.clientTlsArgs" -}}
{{- if include "holdfast.secure" . }}
- --cert={{ include "holdfast.gatewayFiles" . }}.pem
- --cert-key={{ include "holdfast.gatewayFiles" . }}.key
{{- end }}
{{- end }}

{{- define "holdfast.mounts" -}}
- {name: tmp, mountPath: /tmp}
{{- if include "holdfast.secure" . }}
- {name: tls, mountPath: /etc/holdfast/tls, readOnly: true}
{{- end }}
{{- end }}

{{- define "holdfast.volumes" -}}
{{- $role := last . -}}
{{- $tls := (first .).Values.tls -}}
- name: tmp
  emptyDir: {}
{{- if eq $tls.source "secret" }}
- name: tls
  secret:
    secretName: {{ index $tls.secrets $role | quote }}
    defaultMode: 288 # 0440
{{- else if eq $tls.source "cert-manager" }}
{{- $nodes := splitList " " (include "holdfast.certifiedNodes" .) }}
- name: tls
  projected:
    defaultMode: 288 # 0440
    sources:
      - secret:
          name: {{ $tls.certManager.caSecret | default (printf "%s-tls" (first $nodes)) | quote }}
          items:
            - {key: ca.crt, path: ca.pem}
      {{- range $nodes }}
      - secret:
          name: {{ . }}-tls
          items:
            - {key: tls.crt, path: {{ $role }}-{{ . }}.pem}
            - {key: tls.key, path: {{ $role }}-{{ . }}.key}
      {{- end }}
{{- end }}
{{- end }}
