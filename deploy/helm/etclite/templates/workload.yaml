{{- $name := include "etclite.name" . }}
{{- $selector := include "etclite.selector" . }}
{{- $global := .Values.global | default dict }}
{{- $isShared := ne .Values.sharedLog.url "" }}
{{- if lookup "apps/v1" (ternary "StatefulSet" "Deployment" $isShared) (include "etclite.namespace" .) $name }}
{{- fail "sharedLog.url cannot be added or removed after installation, because the data would not move; see docs/operations/shared-log.md" }}
{{- end }}
{{- if and $isShared .Values.restore.enabled }}
{{- fail "restore.enabled cannot be combined with sharedLog.url; load the data into the database first (see docs/operations/shared-log.md)" }}
{{- end }}
{{- if and (not $isShared) (or .Values.sharedLog.passwordSecret .Values.sharedLog.caSecret) }}
{{- fail "sharedLog.passwordSecret and sharedLog.caSecret require sharedLog.url" }}
{{- end }}
{{- if and .Values.tls.clients.requireCertificate (not (include "etclite.clientsSecret" .)) }}
{{- fail "tls.clients.requireCertificate: client certificates require TLS; also set tls.clients.secretName or tls.certManager.issuerRef" }}
{{- end }}
{{- if not $isShared }}{{ include "etclite.checkRollingUpdate" . }}{{ end }}
apiVersion: apps/v1
kind: {{ ternary "Deployment" "StatefulSet" $isShared }}
metadata:
  name: {{ $name }}
  {{- include "etclite.metadata" . | nindent 2 }}
  {{- if not $isShared }}
  annotations:
    # Tells the next upgrade whether it restarts the Pods.
    checksum/pod-template: {{ include "etclite.podChecksum" . | quote }}
  {{- end }}
spec:
  replicas: {{ .Values.replicas }}
  {{- if $isShared }}
  # A member stops only after its replacement has loaded the data.
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  {{- else }}
  serviceName: {{ $name }}-members
  # Bootstrap needs all members at once. See _rolling-update.tpl for the effect on updates.
  podManagementPolicy: Parallel
  {{- end }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template: {{- include "etclite.pod" . | nindent 4 }}
  {{- if include "etclite.hasVolumeClaims" . }}
  volumeClaimTemplates:
    # The API server adds apiVersion and kind; without them here, Argo CD reports a permanent difference.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClassName | default $global.defaultStorageClass | default $global.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources: {requests: {storage: {{ .Values.persistence.size }}}}
  {{- end }}
