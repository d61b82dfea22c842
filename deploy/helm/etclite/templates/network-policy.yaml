{{- if .Values.networkPolicy.enabled }}
{{- $selector := include "etclite.selector" . }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "etclite.name" . }}
  {{- include "etclite.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- $selector | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    # Members also reach each other's client port, for `etcdctl --cluster`.
    - ports: [{port: 2380, protocol: TCP}, {port: 2379, protocol: TCP}]
      from:
        - podSelector:
            matchLabels: {{- $selector | nindent 14 }}
    - ports: [{port: 2379, protocol: TCP}]
      {{- with .Values.networkPolicy.clientsFrom }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
    - ports: [{port: 2381, protocol: TCP}]
      {{- with .Values.networkPolicy.metricsFrom }}
      from: {{- toYaml . | nindent 8 }}
      {{- end }}
{{- end }}
