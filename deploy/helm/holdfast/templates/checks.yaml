{{- /* Rules that values.schema.json cannot state, or cannot explain. This file renders no object. */ -}}

{{- if not .Values.image.repository }}
{{- fail "image.repository is not set: build deploy/Dockerfile, push the image to your registry, and give its name" }}
{{- end }}
{{- if regexMatch "[:@][^/]*$" .Values.image.repository }}
{{- fail "image.repository ends in a tag or digest: give that in image.tag, as TAG or TAG@DIGEST" }}
{{- end }}

{{- $prefix := include "holdfast.prefix" . }}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,38}[a-z0-9])?$" $prefix) }}
{{- fail (printf "%q cannot start the names of pods and Services: set fullnameOverride to at most 40 of a-z, 0-9 and \"-\", with a letter first" $prefix) }}
{{- end }}

{{- $tls := .Values.tls }}
{{- $roles := list "meta" "storage" }}
{{- if or .Values.gateway.replicas .Values.replicator.replicas }}
{{- $roles = append $roles "gateway" }}
{{- end }}
{{- range $role := $roles }}
{{- $secret := index $tls.secrets $role }}
{{- if and (eq $tls.source "secret") (not $secret) }}
{{- fail (printf "tls.secrets.%s is not set: with tls.source=secret, give the Secret with the %s certificates" $role $role) }}
{{- else if and (ne $tls.source "secret") $secret }}
{{- fail (printf "tls.secrets.%s would be ignored: set tls.source=secret" $role) }}
{{- end }}
{{- end }}
{{- if and (eq $tls.source "cert-manager") (not $tls.certManager.issuerRef.name) }}
{{- fail "tls.certManager.issuerRef.name is not set: with tls.source=cert-manager, give the issuer of the cluster's CA" }}
{{- else if and (ne $tls.source "cert-manager") $tls.certManager.issuerRef.name }}
{{- fail "tls.certManager.issuerRef.name would be ignored: set tls.source=cert-manager" }}
{{- end }}
{{- if ge (trimSuffix "h" $tls.certManager.renewBefore | int) (trimSuffix "h" $tls.certManager.duration | int) }}
{{- fail "tls.certManager.renewBefore must be shorter than tls.certManager.duration" }}
{{- end }}

{{- $node := list "id" "listen" "advertise" "config" "tls-ca" "tls-cert" "tls-key" }}
{{- $client := list "meta" "ca" "cert" "cert-key" "id" }}
{{- $owned := dict
  "meta" (concat $node (list "data" "peers" "master-key-file"))
  "storage" (concat $node (list "disk" "meta" "zone"))
  "gateway" (concat $client (list "listen" "admin-port" "tls-cert" "tls-key" "drain" "drain-delay"))
  "replicator" (append $client "http") }}
{{- range $role, $names := $owned }}
{{- range $name, $_ := (index $.Values $role).options }}
{{- if has $name $names }}
{{- fail (printf "%s.options.%s is set by the chart: remove it, and see values.yaml for the value that controls it" $role $name) }}
{{- end }}
{{- end }}
{{- end }}

{{- $options := .Values.meta.options | default dict }}
{{- range $name := list "min-copies" "min-zones" }}
{{- if gt (int (get $options $name)) (int $.Values.storage.replicas) }}
{{- fail (printf "meta.options.%s exceeds storage.replicas, so every put would be refused" $name) }}
{{- end }}
{{- end }}
{{- if and (eq .Values.zones.source "none") (gt (int (get $options "min-zones")) 1) }}
{{- fail "meta.options.min-zones needs zones, but zones.source is none, so every put would be refused" }}
{{- end }}

{{- range $role := list "meta" "storage" }}
{{- $running := lookup "apps/v1" "StatefulSet" $.Release.Namespace (include "holdfast.name" (list $ $role)) | dig "spec" "replicas" 0 | int }}
{{- $wanted := int (index $.Values $role).replicas }}
{{- if and (lt $wanted $running) (not $.Values.allowScaleDown) }}
{{- fail (printf "%s.replicas would fall from %d to %d, which can make data unavailable: remove those nodes from the cluster first (\"holdfast help kubernetes/scaling\"), then set allowScaleDown=true" $role $running $wanted) }}
{{- end }}
{{- end }}
