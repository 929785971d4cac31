{{- /* Rejects an upgrade that could stop a majority of the nodes. This template renders no object. */}}
{{- $name := include "chronik.name" . }}
{{- $set := include "chronik.lookup" (dict "kind" "StatefulSet" "namespace" .Release.Namespace "name" $name) | fromJson }}
{{- /* The override names a revision, so that --reuse-values does not carry it over to later upgrades. */}}
{{- if and $set (ne (int .Values.skipChecksAtRevision) .Release.Revision) }}
  {{- $override := printf "To upgrade anyway, add --set skipChecksAtRevision=%d" .Release.Revision }}
  {{- $replicas := int .Values.replicas }}
  {{- $current := int $set.spec.replicas }}
  {{- $isUpdating := ne (dig "status" "currentRevision" "" $set) (dig "status" "updateRevision" "" $set) }}
  {{- $hasReadyPod := false }}
  {{- $unready := list }}
  {{- $members := list }}
  {{- range $id := until $current }}
    {{- $podName := printf "%s-%d" $name $id }}
    {{- $pod := include "chronik.lookup" (dict "kind" "Pod" "namespace" $.Release.Namespace "name" $podName) | fromJson }}
    {{- $isReady := false }}
    {{- range dig "status" "conditions" list $pod }}
      {{- if and (eq .type "Ready") (eq .status "True") (not $pod.metadata.deletionTimestamp) }}
        {{- $isReady = true }}
        {{- $hasReadyPod = true }}
      {{- end }}
    {{- end }}
    {{- if ge $id $replicas }}
      {{- /* A removed node fails at every restart, and the kubelet copies the end of its log into the pod's status. */}}
      {{- $statuses := dig "status" "containerStatuses" list $pod | toJson }}
      {{- if or $isReady (not (regexMatch "cannot join its cluster: [^\\\\]*removed from the cluster" $statuses)) }}
        {{- $members = append $members $podName }}
      {{- end }}
    {{- /* The last pod is replaced first, so an upgrade can repair a rollout that has stopped there. */}}
    {{- else if not (or $isReady (and $isUpdating (eq (add1 $id) (min $current $replicas)))) }}
      {{- $unready = append $unready $podName }}
    {{- end }}
  {{- end }}
  {{- if $members }}
    {{- fail (printf "lowering replicas from %d to %d can take partitions offline, because these pods have not been removed from the cluster: %s. Run chronik-server remove --node-id for each, and wait until its container has restarted. %s" $current $replicas (join ", " $members) $override) }}
  {{- end }}
  {{- /* Without a ready pod, the cluster is down already. */}}
  {{- if and $unready $hasReadyPod (eq (include "chronik.updateStrategy" .) "RollingUpdate") }}
    {{- fail (printf "an upgrade could stop a majority of the nodes, because these pods are not ready: %s. Wait for them, or set updateStrategy=OnDelete and replace the pods yourself. %s" (join ", " $unready) $override) }}
  {{- end }}
{{- end }}
