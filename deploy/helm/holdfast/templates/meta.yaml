{{- $meta := list . "meta" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "holdfast.metadata" $meta | nindent 2 }}
spec:
  serviceName: {{ include "holdfast.name" $meta }}
  replicas: {{ int .Values.meta.replicas }}
  # No meta node is ready before all have started.
  podManagementPolicy: Parallel
  {{- include "holdfast.updateStrategy" . | nindent 2 }}
  minReadySeconds: {{ int .Values.meta.minReadySeconds }}
  selector:
    matchLabels:
      {{- include "holdfast.selector" $meta | nindent 6 }}
  template:
    metadata:
      {{- include "holdfast.podMetadata" $meta | nindent 6 }}
    spec:
      {{- include "holdfast.podSpec" $meta | nindent 6 }}
      terminationGracePeriodSeconds: 15
      containers:
        - name: meta
          {{- include "holdfast.container" $meta | nindent 10 }}
          args:
            - meta
            - --id=$(POD_NAME)
            - --listen={{ .Values.listenHost }}:7400
            - --advertise=$(POD_NAME).{{ include "holdfast.domain" $meta }}:7400
            - --peers={{ include "holdfast.peers" . }}
            - --data=/data
            - --master-key-file=/etc/holdfast/master-key/master.key
            {{- include "holdfast.nodeTlsArgs" $meta | indent 12 }}
            {{- include "holdfast.options" .Values.meta.options | indent 12 }}
          {{- include "holdfast.env" $meta | nindent 10 }}
          ports:
            - {name: rpc, containerPort: 7400}
            - {name: http, containerPort: 8400}
          {{- include "holdfast.probes" $meta | nindent 10 }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: master-key, mountPath: /etc/holdfast/master-key, readOnly: true}
            {{- include "holdfast.mounts" . | nindent 12 }}
      volumes:
        - name: master-key
          secret:
            secretName: {{ include "holdfast.masterKeySecret" . | quote }}
            defaultMode: 288 # 0440
            items:
              - {key: master.key, path: master.key}
        {{- include "holdfast.volumes" $meta | nindent 8 }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        {{- include "holdfast.claimSpec" .Values.meta.volume | nindent 8 }}
