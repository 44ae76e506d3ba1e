{{- if include "holdfast.hasUpdater" . }}
{{- /* The updater runs where the meta nodes may run. */ -}}
{{- $values := merge (deepCopy (.Values.updater | default dict)) (pick .Values.meta "nodeSelector" "tolerations") }}
{{- /* Each change of the release starts a new pod, whose readiness "helm --wait" then waits for. */ -}}
{{- $nodes := cat (include (print .Template.BasePath "/meta.yaml") .) (include (print .Template.BasePath "/storage.yaml") .) }}
{{- $values = merge $values (dict "podLabels" dict "podAnnotations" (dict "checksum/nodes" (sha256sum $nodes))) }}
{{- $root := dict "Release" .Release "Chart" .Chart "Values" (set (omit .Values "updater") "updater" $values) }}
{{- $updater := list $root "updater" }}
{{- $sets := list (include "holdfast.name" (list . "storage")) (include "holdfast.name" (list . "meta")) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "holdfast.metadata" $updater | nindent 2 }}
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "holdfast.metadata" $updater | nindent 2 }}
rules:
  - apiGroups: [apps]
    resources: [statefulsets/status]
    resourceNames: {{ toJson $sets }}
    verbs: [get, update]
  - apiGroups: [""]
    resources: [pods]
    verbs: [list]
  - apiGroups: [""]
    resources: [pods/eviction]
    resourceNames: {{ cat (include "holdfast.pods" (list . "meta")) (include "holdfast.pods" (list . "storage")) | splitList " " | toJson }}
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "holdfast.metadata" $updater | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "holdfast.name" $updater }}
subjects:
  - kind: ServiceAccount
    name: {{ include "holdfast.name" $updater }}
    namespace: {{ quote .Release.Namespace }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "holdfast.metadata" $updater | nindent 2 }}
spec:
  replicas: 1
  progressDeadlineSeconds: 86400
  selector:
    matchLabels:
      {{- include "holdfast.selector" $updater | nindent 6 }}
  template:
    metadata:
      {{- include "holdfast.podMetadata" $updater | nindent 6 }}
    spec:
      {{- include "holdfast.podSpec" $updater | nindent 6 }}
      serviceAccountName: {{ include "holdfast.name" $updater }}
      containers:
        - name: updater
          {{- include "holdfast.container" $updater | nindent 10 }}
          command:
            - node
            - --eval
            - |
              {{- .Files.Get "files/updater.cjs" | trim | nindent 14 }}
          args: {{ concat (list "/etc/holdfast/api" .Release.Namespace .Release.Name) $sets | toJson }}
          env:
            - {name: HOST, value: {{ trimAll "[]" .Values.listenHost | quote }}}
            - {name: PORT, value: "8460"}
          ports:
            - {name: http, containerPort: 8460}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
          volumeMounts:
            - {name: api, mountPath: /etc/holdfast/api, readOnly: true}
      volumes:
        {{- include "holdfast.apiVolume" . | nindent 8 }}
{{- end }}
