{{- $selector := include "etclite.selector" . }}
# Routes clients to ready members.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "etclite.name" . }}
  {{- include "etclite.metadata" . | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- $selector | nindent 4 }}
  ports:
    - {name: clients, port: 2379, targetPort: clients}
---
# Gives each member a DNS name. Members must resolve each other before they can become ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "etclite.name" . }}-members
  {{- include "etclite.metadata" . | nindent 2 }}
    app.kubernetes.io/component: members
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- $selector | nindent 4 }}
  ports:
    - {name: clients, port: 2379, targetPort: clients}
    - {name: members, port: 2380, targetPort: members}
    - {name: metrics, port: 2381, targetPort: metrics}
