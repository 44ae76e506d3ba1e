{{- $storage := list . "storage" -}}
{{- $zones := .Values.zones -}}
{{- $disks := until (int .Values.storage.disks) -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "holdfast.metadata" $storage | nindent 2 }}
spec:
  serviceName: {{ include "holdfast.name" $storage }}
  replicas: {{ int .Values.storage.replicas }}
  podManagementPolicy: Parallel
  {{- include "holdfast.updateStrategy" . | nindent 2 }}
  minReadySeconds: {{ int .Values.storage.minReadySeconds }}
  selector:
    matchLabels:
      {{- include "holdfast.selector" $storage | nindent 6 }}
  template:
    metadata:
      {{- include "holdfast.podMetadata" $storage | nindent 6 }}
    spec:
      {{- include "holdfast.podSpec" $storage | nindent 6 }}
      terminationGracePeriodSeconds: 15
      {{- if eq $zones.source "node" }}
      serviceAccountName: {{ include "holdfast.name" $storage }}
      {{- end }}
      {{- if ne $zones.source "none" }}
      initContainers:
        - name: zone
          {{- include "holdfast.container" $storage | nindent 10 }}
          command:
            - node
            - --eval
            - |
              {{- .Files.Get "files/zone.cjs" | trim | nindent 14 }}
          args:
            - /etc/holdfast/zone/zone.json
            {{- if eq $zones.source "node" }}
            - /etc/holdfast/api
            {{- end }}
          env:
            - name: ZONE_LABEL
              value: {{ quote $zones.label }}
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            {{- if eq $zones.source "pod" }}
            - name: POD_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['{{ $zones.label }}']
            {{- end }}
          volumeMounts:
            - {name: zone, mountPath: /etc/holdfast/zone}
            {{- if eq $zones.source "node" }}
            - {name: api, mountPath: /etc/holdfast/api, readOnly: true}
            {{- end }}
      {{- end }}
      containers:
        - name: storage
          {{- include "holdfast.container" $storage | nindent 10 }}
          args:
            - storage
            - --id=$(POD_NAME)
            - --listen={{ .Values.listenHost }}:7410
            - --advertise=$(POD_NAME).{{ include "holdfast.domain" $storage }}:7410
            - --disk={{ range $disks }}{{ if . }},{{ end }}/disks/{{ . }}{{ end }}
            {{- if ne $zones.source "none" }}
            - --config=/etc/holdfast/zone/zone.json
            {{- end }}
            {{- include "holdfast.nodeTlsArgs" $storage | indent 12 }}
            {{- include "holdfast.options" .Values.storage.options | indent 12 }}
          {{- include "holdfast.env" $storage | nindent 10 }}
          ports:
            - {name: rpc, containerPort: 7410}
            - {name: http, containerPort: 8410}
          {{- include "holdfast.probes" $storage | nindent 10 }}
          volumeMounts:
            {{- range $disks }}
            - {name: disk-{{ . }}, mountPath: /disks/{{ . }}}
            {{- end }}
            {{- if ne $zones.source "none" }}
            - {name: zone, mountPath: /etc/holdfast/zone, readOnly: true}
            {{- end }}
            {{- include "holdfast.mounts" . | nindent 12 }}
      volumes:
        {{- if ne $zones.source "none" }}
        - name: zone
          emptyDir: {}
        {{- end }}
        {{- if eq $zones.source "node" }}
        # Only the init container mounts the token.
        {{- include "holdfast.apiVolume" . | nindent 8 }}
        {{- end }}
        {{- include "holdfast.volumes" $storage | nindent 8 }}
  volumeClaimTemplates:
    {{- range $disks }}
    - metadata:
        name: disk-{{ . }}
      spec:
        {{- include "holdfast.claimSpec" $.Values.storage.volume | nindent 8 }}
    {{- end }}
