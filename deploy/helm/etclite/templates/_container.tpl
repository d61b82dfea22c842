{{/*
The server's settings, as a map of environment variables. They are not flags because an image may define ETCD_* variables,
and the server rejects a setting that is given both ways.
*/}}
{{- define "etclite.settings" -}}
{{- $host := printf "$(ETCD_NAME).%s" (include "etclite.membersHost" .) }}
{{- $clients := include "etclite.clientsScheme" . }}
{{- $members := include "etclite.membersScheme" . }}
{{- $clientsHost := $host }}
{{- $shared := .Values.sharedLog }}
{{- if $shared.url }}
{{- /* The Pods of a Deployment have no DNS names, and no certificate lists their addresses. */}}
{{- $host = ternary "[$(POD_IP)]" "$(POD_IP)" $shared.ipv6 }}
{{- $clientsHost = ternary (printf "%s.%s.svc" (include "etclite.name" .) (include "etclite.namespace" .)) $host (eq $clients "https") }}
{{- end }}
ETCD_DATA_DIR: /var/lib/etclite/{{ .Values.dataDirectory }}
ETCD_LISTEN_CLIENT_URLS: {{ $clients }}://0.0.0.0:2379
ETCD_ADVERTISE_CLIENT_URLS: {{ $clients }}://{{ $clientsHost }}:2379
ETCD_LISTEN_PEER_URLS: {{ $members }}://0.0.0.0:2380
ETCD_INITIAL_ADVERTISE_PEER_URLS: {{ $members }}://{{ $host }}:2380
{{- if $shared.url }}
{{- $ca := printf "%ssslrootcert=/etc/etclite/shared-log-ca/ca.crt" (ternary "&" "?" (contains "?" $shared.url)) }}
ETCD_SHARED_LOG: {{ print $shared.url (ternary $ca "" (ne $shared.caSecret "")) | quote }}
{{- if $shared.passwordSecret }}
ETCD_SHARED_LOG_PASSWORD_FILE: /etc/etclite/shared-log-password/password
{{- end }}
{{- else }}
ETCD_INITIAL_CLUSTER_TOKEN: {{ .Values.initialClusterToken | default (printf "%s.%s" (include "etclite.namespace" .) (include "etclite.name" .)) | quote }}
{{- end }}
ETCD_AUTO_COMPACTION_NEAR_QUOTA: "true"
# Plain HTTP, so that the kubelet can run the probes when clients need a certificate.
ETCD_LISTEN_METRICS_URLS: http://0.0.0.0:2381
{{- if and (eq .Values.initialClusterState "auto") (not $shared.url) }}
# Not in the ConfigMap: switching to auto has to restart the members, or they could not admit new ones.
ETCD_INITIAL_CLUSTER_STATE: auto
{{- end }}
{{- if eq $clients "https" }}
ETCD_CERT_FILE: /etc/etclite/clients/tls.crt
ETCD_KEY_FILE: /etc/etclite/clients/tls.key
{{- if .Values.tls.clients.requireCertificate }}
ETCD_TRUSTED_CA_FILE: /etc/etclite/clients/ca.crt
ETCD_CLIENT_CERT_AUTH: "true"
{{- end }}
{{- end }}
{{- if eq $members "https" }}
ETCD_PEER_CERT_FILE: /etc/etclite/members/tls.crt
ETCD_PEER_KEY_FILE: /etc/etclite/members/tls.key
ETCD_PEER_TRUSTED_CA_FILE: /etc/etclite/members/ca.crt
ETCD_PEER_CLIENT_CERT_AUTH: "true"
# The certificate identifies a member, not its IP address: a restarted Pod has a new address, and DNS may return the old one for 30 s.
ETCD_PEER_CERT_ALLOWED_HOSTNAME: {{ include "etclite.peerIdentity" . }}
ETCD_PEER_SKIP_CLIENT_SAN_VERIFICATION: "true"
{{- if $shared.url }}
ETCD_PEER_SERVER_NAME: {{ include "etclite.peerIdentity" . }}
{{- end }}
{{- end }}
{{- with .Values.backup }}
# Backups are suspended during a restore, so that a slow member restores the same recovery point as the members that already run.
ETCD_BACKUP_TO: {{ ternary "" .to $.Values.restore.enabled | quote }}
{{- if and .to (not $.Values.restore.enabled) }}
ETCD_BACKUP_DELAY: {{ .delay | quote }}
ETCD_BACKUP_SNAPSHOT_INTERVAL: {{ .snapshotInterval | quote }}
ETCD_BACKUP_RETENTION: {{ .retention | quote }}
{{- end }}
{{- /* The server rejects automatic if it has nothing to recover from, as during a restore. YAML reads an unquoted off as false. */}}
{{- if not (and $.Values.restore.enabled (eq (toString .recovery) "automatic")) }}
ETCD_RECOVERY: {{ .recovery | toString | replace "false" "off" | quote }}
{{- end }}
AWS_REGION: {{ .s3.region | quote }}
AWS_ENDPOINT_URL: {{ .s3.endpoint | quote }}
{{- end }}
{{- end }}

{{/* The fields that the server container and the restore container share. */}}
{{- define "etclite.container" -}}
{{- $settings := include "etclite.settings" . | fromYaml }}
{{- with $settings.Error }}{{ fail . }}{{ end }}
{{- /* The server rejects a flag beside its variable, and server-side apply rejects duplicate variables. */}}
{{- range .Values.extraArgs }}
{{- $_ := unset $settings (printf "ETCD_%s" (splitList "=" . | first | trimPrefix "--" | replace "-" "_" | upper)) }}
{{- end }}
{{- range .Values.extraEnv }}{{ $_ := unset $settings .name }}{{ end -}}
image: {{ include "etclite.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
env:
  - {name: ETCD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
  {{- if .Values.sharedLog.url }}
  - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
  {{- end }}
  {{- range $name, $value := $settings }}
  {{- with $value }}
  - {name: {{ $name }}, value: {{ . | quote }}}
  {{- end }}
  {{- end }}
  {{- with .Values.extraEnv }}{{ toYaml . | nindent 2 }}{{ end }}
envFrom:
  - configMapRef: {name: {{ include "etclite.name" . }}-cluster}
  {{- with .Values.backup.s3.credentialsSecret }}
  - secretRef: {name: {{ . | quote }}}
  {{- end }}
  {{- with .Values.extraEnvFrom }}{{ toYaml . | nindent 2 }}{{ end }}
resources: {{- toYaml .Values.resources | nindent 2 }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
volumeMounts:
  - {name: data, mountPath: /var/lib/etclite}
  {{- if include "etclite.clientsSecret" . }}
  - {name: clients-tls, mountPath: /etc/etclite/clients, readOnly: true}
  {{- end }}
  {{- if include "etclite.membersSecret" . }}
  - {name: members-tls, mountPath: /etc/etclite/members, readOnly: true}
  {{- end }}
  {{- if .Values.auth.rootPasswordSecret }}
  - {name: root-password, mountPath: /etc/etclite/root, readOnly: true}
  {{- end }}
  {{- if .Values.backup.keySecret }}
  - {name: backup-key, mountPath: /etc/etclite/backup, readOnly: true}
  {{- end }}
  {{- if .Values.sharedLog.passwordSecret }}
  - {name: shared-log-password, mountPath: /etc/etclite/shared-log-password, readOnly: true}
  {{- end }}
  {{- if .Values.sharedLog.caSecret }}
  - {name: shared-log-ca, mountPath: /etc/etclite/shared-log-ca, readOnly: true}
  {{- end }}
  {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 2 }}{{ end }}
{{- end }}
