{{/* Bootstrap settings. They are not in the Pod template, so that adding a member does not restart its peers. */}}
{{- $name := printf "%s-cluster" (include "etclite.name" .) }}
{{- $members := include "etclite.initialCluster" . }}
{{- with (and (not .Values.sharedLog.url) (lookup "v1" "ConfigMap" (include "etclite.namespace" .) $name)) }}
{{- $old := .data.ETCD_INITIAL_CLUSTER }}
{{- $before := len (splitList "," $old) }}
{{- $after := int $.Values.replicas }}
{{- if ne (contains "=https:" $old) (contains "=https:" $members) }}
{{- fail "tls.members.enabled cannot change after installation, because the peer URLs contain the scheme; keep the previous setting, or reinstall and restore a backup" }}
{{- end }}
{{- if or (gt $after (add1 $before)) (lt $after (sub $before 1)) }}
{{- fail (printf "replicas: %d members cannot become %d in one step; change it by one at a time (see the chart's README.md)" $before $after) }}
{{- end }}
{{- $wasAuto := not (hasKey .data "ETCD_INITIAL_CLUSTER_STATE") }}
{{- if and (gt $after $before) (eq $.Values.initialClusterState "new") }}
{{- fail "replicas: with initialClusterState=new no member can join; switch to auto first, and change replicas after all members have restarted" }}
{{- end }}
{{- if and (gt $after $before) (eq $.Values.initialClusterState "auto") (not $wasAuto) }}
{{- fail "replicas: members that run without initialClusterState=auto cannot admit a new member; switch to auto first, and change replicas after all members have restarted" }}
{{- end }}
{{- if and (eq $before 2) (eq $after 1) $wasAuto }}
{{- fail "replicas: one of two members is not a quorum and cannot remove the other; see the chart's README.md for scaling from two members to one" }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  {{- include "etclite.metadata" . | nindent 2 }}
data:
{{- if .Values.sharedLog.url }}
  # After the installation, a missing log means that the data is lost, and a new Pod must not serve an empty store.
  ETCD_INITIAL_CLUSTER_STATE: {{ .Values.initialClusterState | replace "auto" (ternary "existing" "new" .Release.IsUpgrade) }}
{{- else }}
  ETCD_INITIAL_CLUSTER: {{ $members | quote }}
  {{- if ne .Values.initialClusterState "auto" }}
  ETCD_INITIAL_CLUSTER_STATE: {{ .Values.initialClusterState }}
  {{- end }}
{{- end }}
