{{/*
Rejects an upgrade that would restart a ready member while another is down.

Under the Parallel policy, the StatefulSet controller replaces the Pods from the highest ordinal down, and waits only for those
that it has replaced. It waits neither for an unready Pod with a lower ordinal (kubernetes/kubernetes#96218), nor for one that
a scale-down removes. The feature gate MaxUnavailableStatefulSet cures the former, but a chart cannot see whether it is enabled.

Unready Pods above all ready ones are replaced first, so the upgrade that repairs a failed rollout or installation passes.
*/}}
{{- define "etclite.checkRollingUpdate" -}}
{{- $name := include "etclite.name" . }}
{{- $namespace := include "etclite.namespace" . }}
{{- $isForced := eq (int .Values.forceUpgradeRevision) (int .Release.Revision) }}
{{- $set := and .Release.IsUpgrade (not $isForced) (lookup "apps/v1" "StatefulSet" $namespace $name) }}
{{- $changesPods := and $set (ne (dig "metadata" "annotations" "checksum/pod-template" "" $set) (include "etclite.podChecksum" .)) }}

{{- if $changesPods }}
{{- $before := int $set.spec.replicas }}
{{- $after := int .Values.replicas }}
{{- $override := printf "To upgrade anyway, at the risk of losing the quorum, add --set %sforceUpgradeRevision=%d, which applies to this revision only" (include "etclite.valuesPrefix" .) .Release.Revision }}
{{- /* A single member is unavailable during any restart, and its former peer has already been removed. */}}
{{- $shrinks := and (lt $after $before) (gt $after 1) }}

{{- $unready := list }}
{{- range $ordinal := until (int (min $before $after)) }}
{{- $pod := printf "%s-%d" $name $ordinal }}
{{- if not (include "etclite.isReady" (lookup "v1" "Pod" $namespace $pod)) }}
{{- $unready = append $unready $pod }}
{{- else if $unready }}
{{- fail (printf "this upgrade would restart a ready member while another is down (not ready: %s); retry when all Pods are ready. %s" (join ", " $unready) $override) }}
{{- else if $shrinks }}
{{- fail (printf "this upgrade would restart a ready member while it deletes %s-%d; change replicas in an upgrade of its own. %s" $name $after $override) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* Of the parsed template, because a comment restarts no Pod. The live template cannot be compared: the API server adds defaults. */}}
{{- define "etclite.podChecksum" -}}
{{ include "etclite.pod" . | fromYaml | toJson | sha256sum }}
{{- end }}

{{/* Takes a Pod. Empty if it is missing, terminating or not ready. */}}
{{- define "etclite.isReady" -}}
{{- if not (dig "metadata" "deletionTimestamp" "" .) }}
{{- range dig "status" "conditions" list . }}
{{- if and (eq .type "Ready") (eq .status "True") }}true{{ end }}
{{- end }}
{{- end }}
{{- end }}

{{/* What precedes this chart's values in --set: "locks." in the subchart whose templates are in shop/charts/locks/templates. */}}
{{- define "etclite.valuesPrefix" -}}
{{ range dir .Template.BasePath | splitList "/charts/" | rest }}{{ . }}.{{ end }}
{{- end }}
