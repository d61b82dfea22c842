{{- $name := include "etclite.name" . }}
{{- $selector := include "etclite.selector" . }}
{{- $global := .Values.global | default dict }}
{{- $clientsSecret := include "etclite.clientsSecret" . }}
{{- $membersSecret := include "etclite.membersSecret" . }}
{{- $isShared := ne .Values.sharedLog.url "" }}
{{- $hasVolumeClaims := and .Values.persistence.enabled (not $isShared) }}
{{- if lookup "apps/v1" (ternary "StatefulSet" "Deployment" $isShared) (include "etclite.namespace" .) $name }}
{{- fail "sharedLog.url cannot be added or removed after installation, because the data would not move; see docs/operations/shared-log.md" }}
{{- end }}
{{- if and $isShared .Values.restore.enabled }}
{{- fail "restore.enabled cannot be combined with sharedLog.url; load the data into the database first (see docs/operations/shared-log.md)" }}
{{- end }}
{{- if and (not $isShared) (or .Values.sharedLog.passwordSecret .Values.sharedLog.caSecret) }}
{{- fail "sharedLog.passwordSecret and sharedLog.caSecret require sharedLog.url" }}
{{- end }}
{{- if and .Values.tls.clients.requireCertificate (not $clientsSecret) }}
{{- fail "tls.clients.requireCertificate: client certificates require TLS; also set tls.clients.secretName or tls.certManager.issuerRef" }}
{{- end }}
{{- $pullSecrets := .Values.image.pullSecrets | default list }}
{{- range $global.imagePullSecrets }}
{{- $pullSecrets = append $pullSecrets (ternary (dict "name" .) . (kindIs "string" .)) | uniq }}
{{- end }}
apiVersion: apps/v1
kind: {{ ternary "Deployment" "StatefulSet" $isShared }}
metadata:
  name: {{ $name }}
  {{- include "etclite.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  {{- if $isShared }}
  # A member stops only after its replacement has loaded the data.
  strategy:
    rollingUpdate: {maxSurge: 1, maxUnavailable: 0}
  {{- else }}
  serviceName: {{ $name }}-members
  # Bootstrap needs all members at once. Updates still replace one Pod at a time.
  podManagementPolicy: Parallel
  {{- end }}
  selector:
    matchLabels: {{- $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (fromYaml $selector) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- if or .Values.podAnnotations .Values.metrics.annotations }}
      annotations:
        {{- if .Values.metrics.annotations }}
        prometheus.io/scrape: "true"
        prometheus.io/port: "2381"
        prometheus.io/path: /metrics
        {{- end }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- end }}
    spec:
      {{- with include "etclite.serviceAccount" . }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      automountServiceAccountToken: false
      # Service link variables would look like settings: a Service named etcd defines ETCD_PORT.
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with $pullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - topologyKey: kubernetes.io/hostname
          maxSkew: 1
          whenUnsatisfiable: {{ .Values.spread.nodes }}
          labelSelector:
            matchLabels: {{- $selector | nindent 14 }}
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ .Values.spread.zones }}
          labelSelector:
            matchLabels: {{- $selector | nindent 14 }}
      {{- if or .Values.restore.enabled .Values.extraInitContainers }}
      initContainers:
      {{- end }}
        {{- with .Values.extraInitContainers }}{{ toYaml . | nindent 8 }}{{ end }}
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
            {{- with .Values.restore.args }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- include "etclite.container" . | nindent 10 }}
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
            {{- with .Values.extraArgs }}{{ toYaml . | nindent 12 }}{{ end }}
          {{- end }}
          {{- include "etclite.container" . | nindent 10 }}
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
        {{- if not $hasVolumeClaims }}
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
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- if $hasVolumeClaims }}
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
