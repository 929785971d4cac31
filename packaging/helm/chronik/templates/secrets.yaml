{{- $name := include "chronik.name" . -}}
# A Secret and not a ConfigMap, because broker settings can contain passwords.
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "chronik.configName" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "chronik.labels" . | nindent 4 }}
    app.kubernetes.io/component: config
  annotations:
    # Helm leaves a hook in place when the next revision lacks it, so pods keep the file that they started with.
    # The resource policy "keep" would do that too, but Helm 3 cannot roll back to a revision with a kept object.
    helm.sh/hook: pre-install,pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation
stringData:
  node.toml: |
    {{- include "chronik.settings" . | nindent 4 }}
    {{- include "chronik.peers" . | nindent 4 }}
{{- /*
Pods that have not been replaced yet may need the generated peer secret. It therefore stays in the release, unchanged,
until the operator deletes it.
*/}}
{{- $secretName := print $name "-raft" }}
{{- $existing := include "chronik.lookup" (dict "kind" "Secret" "namespace" .Release.Namespace "name" $secretName) | fromJson }}
{{- $isOwned := eq (dig "metadata" "annotations" "meta.helm.sh/release-name" "" $existing) .Release.Name }}
{{- if or $isOwned (not .Values.raftSecret.name) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secretName }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "chronik.labels" . | nindent 4 }}
data:
  {{- $existing.data | default (dict "secret" (randAlphaNum 48 | b64enc)) | toYaml | nindent 2 }}
{{- end }}
