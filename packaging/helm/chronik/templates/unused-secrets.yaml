{{- /*
Deletes the Secrets of earlier settings that no pod mounts. Helm does not track the objects of earlier hooks, so each
such Secret becomes a hook again, which Helm deletes when it has run.
*/}}
{{- $name := include "chronik.name" . }}
{{- $set := include "chronik.lookup" (dict "kind" "StatefulSet" "namespace" .Release.Namespace "name" $name) | fromJson }}
{{- $pods := include "chronik.lookup" (dict "kind" "Pod" "namespace" .Release.Namespace "name" "") | fromJson }}
{{- $secrets := include "chronik.lookup" (dict "kind" "Secret" "namespace" .Release.Namespace "name" "") | fromJson }}
{{- $used := list (include "chronik.configName" .) }}
{{- /* Until Helm has updated the StatefulSet, a new pod can still be created from its present template. */}}
{{- range append ($pods.items | default list) (dig "spec" "template" dict $set) }}
  {{- range dig "spec" "volumes" list . }}
    {{- $used = append $used (dig "secret" "secretName" "" .) }}
  {{- end }}
{{- end }}
{{- range $secrets.items }}
{{- $labels := .metadata.labels | default dict }}
{{- $isOwn := and (eq (get $labels "app.kubernetes.io/instance") $.Release.Name) (hasKey (.metadata.annotations | default dict) "helm.sh/hook") }}
{{- if and $isOwn (hasPrefix (print $name "-config-") .metadata.name) (not (has .metadata.name $used)) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ .metadata.name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels:
    {{- include "chronik.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
{{- end }}
