{{- $name := include "etclite.name" . }}
{{- $namespace := include "etclite.namespace" . }}
{{- $issuer := .Values.tls.certManager.issuerRef }}
{{- $members := include "etclite.membersHost" . }}
{{- if and $issuer.name (not .Values.tls.clients.secretName) }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-clients
  {{- include "etclite.metadata" . | nindent 2 }}
spec:
  secretName: {{ include "etclite.clientsSecret" . }}
  issuerRef: {{- toYaml $issuer | nindent 4 }}
  # etcdctl in a member's Pod presents it as its client certificate.
  usages: [digital signature, key encipherment, server auth, client auth]
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
  dnsNames:
    - localhost
    - {{ $name }}
    - {{ $name }}.{{ $namespace }}
    {{- range list "svc" "svc.cluster.local" }}
    - {{ $name }}.{{ $namespace }}.{{ . }}
    - "*.{{ $name }}-members.{{ $namespace }}.{{ . }}"
    {{- end }}
    {{- range .Values.tls.certManager.dnsNames }}
    - {{ . | quote }}
    {{- end }}
{{- end }}
{{- if and .Values.tls.members.enabled (not .Values.tls.members.secretName) }}
{{- $peerNames := list (printf "*.%s" $members) (include "etclite.peerIdentity" .) }}
---
{{- if $issuer.name }}
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}-members
  {{- include "etclite.metadata" . | nindent 2 }}
spec:
  secretName: {{ include "etclite.membersSecret" . }}
  issuerRef: {{- toYaml $issuer | nindent 4 }}
  usages: [digital signature, key encipherment, server auth, client auth]
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
  dnsNames: {{ toJson $peerNames }}
{{- else }}
{{- /*
The chart's own peer certificate. The CA key is discarded, so no other certificate can be issued. An upgrade reuses the
existing Secret. Where lookup returns nothing, each render yields a new one; members reload it without a restart, which is
why the Pod template must not contain a checksum of it.
*/}}
{{- $secret := include "etclite.membersSecret" . }}
{{- $data := (lookup "v1" "Secret" $namespace $secret).data }}
{{- if not $data }}
{{- $ca := genCA "etclite peer CA" 3650 }}
{{- $peer := genSignedCert "etclite peer" nil $peerNames 3650 $ca }}
{{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $peer.Cert) "tls.key" (b64enc $peer.Key) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret }}
  {{- include "etclite.metadata" . | nindent 2 }}
type: kubernetes.io/tls
data: {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
