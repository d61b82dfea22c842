{{/*
Base name of all objects: a DNS label of at most 50 characters, because Kubernetes appends suffixes to it.
In a subchart, .Chart.Name is the alias, which may contain capitals and underscores. The name of a subchart always includes
it, and a truncated name ends in a hash, so that it collides neither with the parent chart nor with another alias.
*/}}
{{- define "etclite.name" -}}
{{- $name := printf "%s-%s" .Release.Name .Chart.Name -}}
{{- if and (contains .Chart.Name .Release.Name) (not (contains "/charts/" .Template.BasePath)) }}{{ $name = .Release.Name }}{{ end -}}
{{- $name = regexReplaceAll "[^a-z0-9]" (.Values.fullnameOverride | default $name | lower) "-" -}}
{{- if gt (len $name) 50 }}{{ $name = printf "%s-%s" (trunc 41 $name) (sha256sum $name | trunc 8) }}{{ end -}}
{{- $name -}}
{{- end }}

{{- define "etclite.namespace" -}}
{{ .Values.namespaceOverride | default .Release.Namespace }}
{{- end }}

{{- define "etclite.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The metadata that every object has. `labels` comes last, so that a template can append to it. */}}
{{- define "etclite.metadata" -}}
namespace: {{ include "etclite.namespace" . | quote }}
labels:
  {{- include "etclite.selector" . | nindent 2 }}
  app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
  helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{/* The image reference. global.imageRegistry replaces the registry host of image.repository. */}}
{{- define "etclite.image" -}}
{{- $repository := .Values.image.repository -}}
{{- with (.Values.global | default dict).imageRegistry -}}
{{- $repository = printf "%s/%s" (trimSuffix "/" .) (regexReplaceAll "^([^/]*[.:][^/]*|localhost)/" $repository "") -}}
{{- end -}}
{{- $repository }}{{ with .Values.image.digest }}@{{ . }}{{ else }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ end -}}
{{- end }}

{{/* Empty means the namespace's default ServiceAccount. */}}
{{- define "etclite.serviceAccount" -}}
{{ .Values.serviceAccount.name | default (ternary (include "etclite.name" .) "" .Values.serviceAccount.create) }}
{{- end }}

{{/* A member's host name is POD.<this>. The DNS search path adds the cluster domain, whatever it is. */}}
{{- define "etclite.membersHost" -}}
{{ include "etclite.name" . }}-members.{{ include "etclite.namespace" . }}.svc
{{- end }}

{{/* The Secret with the certificate of the client port. Empty means no TLS. */}}
{{- define "etclite.clientsSecret" -}}
{{- $issued := ternary (printf "%s-clients-tls" (include "etclite.name" .)) "" (hasKey .Values.tls.certManager.issuerRef "name") -}}
{{- .Values.tls.clients.secretName | default $issued -}}
{{- end }}

{{/* The Secret with the peer certificate: the user's, cert-manager's or the chart's. Empty means no TLS. */}}
{{- define "etclite.membersSecret" -}}
{{- if .Values.tls.members.enabled -}}
{{- $suffix := ternary "tls" "generated-tls" (hasKey .Values.tls.certManager.issuerRef "name") -}}
{{- .Values.tls.members.secretName | default (printf "%s-members-%s" (include "etclite.name" .) $suffix) -}}
{{- else if .Values.tls.members.secretName -}}
{{- fail "tls.members.secretName is set, but tls.members.enabled is false" -}}
{{- end -}}
{{- end }}

{{/*
The DNS name that a certificate needs to be accepted on the peer port. The certificate of the client port also covers the
members' host names and may have the same issuer, so the chart's peer certificates get a name that no such wildcard matches.
*/}}
{{- define "etclite.peerIdentity" -}}
{{ if .Values.tls.members.secretName }}{{ include "etclite.name" . }}-0{{ else }}peer.identity{{ end }}.{{ include "etclite.membersHost" . }}
{{- end }}

{{- define "etclite.clientsScheme" -}}
{{ ternary "https" "http" (ne (include "etclite.clientsSecret" .) "") }}
{{- end }}

{{- define "etclite.membersScheme" -}}
{{ ternary "https" "http" (ne (include "etclite.membersSecret" .) "") }}
{{- end }}

{{- define "etclite.initialCluster" -}}
{{- $members := list -}}
{{- range $i := until (int .Values.replicas) -}}
{{- $name := printf "%s-%d" (include "etclite.name" $) $i -}}
{{- $url := printf "%s://%s.%s:2380" (include "etclite.membersScheme" $) $name (include "etclite.membersHost" $) -}}
{{- $members = append $members (printf "%s=%s" $name $url) -}}
{{- end -}}
{{- join "," $members -}}
{{- end }}

{{/* The command that runs etcdctl in the first Pod, without a subcommand. It prompts for the root password if there is one. */}}
{{- define "etclite.ctl" -}}
kubectl exec {{ if .Values.auth.rootPasswordSecret }}-it {{ end }}--namespace {{ include "etclite.namespace" . }} {{ printf (ternary "deployment/%s" "%s-0" (ne .Values.sharedLog.url "")) (include "etclite.name" .) }} -- etcdctl
{{- if include "etclite.clientsSecret" . }} --endpoints=https://localhost:2379 --cacert=/etc/etclite/clients/ca.crt
{{- if .Values.tls.clients.requireCertificate }} --cert=/etc/etclite/clients/tls.crt --key=/etc/etclite/clients/tls.key{{ end }}
{{- end }}
{{- if .Values.auth.rootPasswordSecret }} --user=root{{ end }}
{{- end }}
