{{/* The Pod template of the StatefulSet or Deployment. */}}
{{- define "etclite.pod" -}}
{{- $selector := include "etclite.selector" . }}
{{- $global := .Values.global | default dict }}
{{- $clientsSecret := include "etclite.clientsSecret" . }}
{{- $membersSecret := include "etclite.membersSecret" . }}
{{- $pullSecrets := .Values.image.pullSecrets | default list }}
{{- range $global.imagePullSecrets }}
{{- $pullSecrets = append $pullSecrets (ternary (dict "name" .) . (kindIs "string" .)) | uniq }}
{{- end -}}
metadata:
  labels: {{- merge (fromYaml $selector) (.Values.podLabels | default dict) | toYaml | nindent 4 }}
  {{- if or .Values.podAnnotations .Values.metrics.annotations }}
  annotations:
    {{- if .Values.metrics.annotations }}
    prometheus.io/scrape: "true"
    prometheus.io/port: "2381"
    prometheus.io/path: /metrics
    {{- end }}
    {{- with .Values.podAnnotations }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- end }}
spec:
  {{- with include "etclite.serviceAccount" . }}
  serviceAccountName: {{ . | quote }}
  {{- end }}
  automountServiceAccountToken: false
  # Service link variables would look like settings: a Service named etcd defines ETCD_PORT.
  enableServiceLinks: false
  terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
  securityContext: {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- with $pullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.priorityClassName }}
  priorityClassName: {{ . }}
  {{- end }}
  {{- with .Values.nodeSelector }}
  nodeSelector: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.tolerations }}
  tolerations: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with .Values.affinity }}
  affinity: {{- toYaml . | nindent 4 }}
  {{- end }}
  topologySpreadConstraints:
    - topologyKey: kubernetes.io/hostname
      maxSkew: 1
      whenUnsatisfiable: {{ .Values.spread.nodes }}
      labelSelector:
        matchLabels: {{- $selector | nindent 10 }}
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      whenUnsatisfiable: {{ .Values.spread.zones }}
      labelSelector:
        matchLabels: {{- $selector | nindent 10 }}
  {{- if or .Values.restore.enabled .Values.extraInitContainers }}
  initContainers:
  {{- end }}
    {{- with .Values.extraInitContainers }}{{ toYaml . | nindent 4 }}{{ end }}
  {{- if .Values.restore.enabled }}
    - name: restore
      command: [/usr/local/bin/etcdutl, restore]
      args:
        - {{ printf "--from=%s" (.Values.restore.from | default .Values.backup.to | required "restore.enabled requires restore.from or backup.to") | quote }}
        - --data-dir=$(ETCD_DATA_DIR)
        - --name=$(ETCD_NAME)
        - --initial-cluster=$(ETCD_INITIAL_CLUSTER)
        - --initial-cluster-token=$(ETCD_INITIAL_CLUSTER_TOKEN)
        - --initial-advertise-peer-urls=$(ETCD_INITIAL_ADVERTISE_PEER_URLS)
        {{- if .Values.backup.keySecret }}
        - --key-file=/etc/etclite/backup/backup.key
        {{- end }}
        {{- with .Values.restore.args }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- include "etclite.container" . | nindent 6 }}
  {{- end }}
  containers:
    - name: etclite
      command: [/usr/local/bin/etcd]
      {{- if or .Values.auth.rootPasswordSecret .Values.backup.keySecret .Values.extraArgs }}
      args:
        {{- if .Values.auth.rootPasswordSecret }}
        # Flags, not variables: a binary that does not support them must fail rather than serve without authentication.
        - --enable-authorization
        - --root-password-file=/etc/etclite/root/password
        {{- end }}
        {{- if .Values.backup.keySecret }}
        - --backup-key-file=/etc/etclite/backup/backup.key
        {{- end }}
        {{- with .Values.extraArgs }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- end }}
      {{- include "etclite.container" . | nindent 6 }}
      {{- if semverCompare ">=1.30.0-0" .Capabilities.KubeVersion.Version }}
      # The Service still routes new connections to a terminating Pod until every kube-proxy has dropped its address.
      lifecycle:
        preStop:
          sleep: {seconds: {{ min 5 (div .Values.terminationGracePeriodSeconds 2) }}}
      {{- end }}
      ports:
        - {name: clients, containerPort: 2379}
        - {name: members, containerPort: 2380}
        - {name: metrics, containerPort: 2381}
      # Replaying a long WAL can take minutes. A member that waits for its peers or its database, or that
      # loads a snapshot from the shared log, is live but not ready.
      startupProbe:
        httpGet: {path: /livez, port: metrics}
        periodSeconds: 2
        timeoutSeconds: 5
        failureThreshold: 150
      livenessProbe:
        httpGet: {path: /livez, port: metrics}
        periodSeconds: 10
        timeoutSeconds: 10
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: /readyz, port: metrics}
        periodSeconds: 5
        timeoutSeconds: 5
        failureThreshold: 3
  volumes:
    {{- if not (include "etclite.hasVolumeClaims" .) }}
    - name: data
      emptyDir: {}
    {{- end }}
    {{- with $clientsSecret }}
    - name: clients-tls
      secret: {secretName: {{ . }}, defaultMode: 0440}
    {{- end }}
    {{- with $membersSecret }}
    - name: members-tls
      secret: {secretName: {{ . }}, defaultMode: 0440}
    {{- end }}
    {{- with .Values.auth.rootPasswordSecret }}
    - name: root-password
      secret:
        secretName: {{ . }}
        defaultMode: 0440
        items: [{key: {{ $.Values.auth.rootPasswordKey }}, path: password}]
    {{- end }}
    {{- with .Values.backup.keySecret }}
    - name: backup-key
      secret:
        secretName: {{ . }}
        defaultMode: 0440
        items: [{key: backup.key, path: backup.key}]
    {{- end }}
    {{- with .Values.sharedLog.passwordSecret }}
    - name: shared-log-password
      secret:
        secretName: {{ . }}
        defaultMode: 0440
        items: [{key: {{ $.Values.sharedLog.passwordKey | quote }}, path: password}]
    {{- end }}
    {{- with .Values.sharedLog.caSecret }}
    - name: shared-log-ca
      secret:
        secretName: {{ . }}
        defaultMode: 0440
        items: [{key: {{ $.Values.sharedLog.caKey | quote }}, path: ca.crt}]
    {{- end }}
    {{- with .Values.extraVolumes }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}

{{/* Empty if the Pods keep their data in an emptyDir. */}}
{{- define "etclite.hasVolumeClaims" -}}
{{ if and .Values.persistence.enabled (not .Values.sharedLog.url) }}true{{ end }}
{{- end }}
