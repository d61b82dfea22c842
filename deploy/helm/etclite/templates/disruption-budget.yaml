{{- if gt (int .Values.replicas) 1 }}
# A node drain evicts one member at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "etclite.name" . }}
  {{- include "etclite.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  {{- if .Values.sharedLog.url }}
  # During a database outage no member is ready. That must not block a drain, since the Pods hold only caches.
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    matchLabels: {{- include "etclite.selector" . | nindent 6 }}
{{- end }}
