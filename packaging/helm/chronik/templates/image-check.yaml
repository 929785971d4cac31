{{- /*
Before another image replaces a running pod, this Job runs `chronik-server level` with the new image and settings. That
command fails if the cluster's level is too low for the new release. The level is not visible in any Kubernetes object.
*/}}
{{- $name := include "chronik.name" . }}
{{- $template := (include (print .Template.BasePath "/statefulset.yaml") . | fromYaml).spec.template }}
{{- $node := first $template.spec.containers }}
{{- $isNeeded := false }}
{{- range $id := until (int .Values.replicas) }}
  {{- $pod := include "chronik.lookup" (dict "kind" "Pod" "namespace" $.Release.Namespace "name" (printf "%s-%d" $name $id)) | fromJson }}
  {{- range dig "status" "conditions" list $pod }}
    {{- if and (eq .type "Ready") (eq .status "True") }}
      {{- $images := list }}
      {{- range dig "spec" "containers" list $pod }}
        {{- $images = append $images .image }}
      {{- end }}
      {{- /* A tag such as "latest" does not change with the release, but the version of the chart does. */}}
      {{- $version := dig "metadata" "labels" "app.kubernetes.io/version" "" $pod }}
      {{- $isNeeded = or $isNeeded (not (has $node.image $images)) (ne $version $.Chart.AppVersion) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if and $isNeeded (not .Values.maintenance) (ne (int .Values.skipChecksAtRevision) .Release.Revision) }}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-check
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "chronik.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    # After the Secret with the settings.
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 1
  # Less than Helm's default timeout.
  activeDeadlineSeconds: 240
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      {{- /* With another name, the Services and the disruption budget do not select this pod. */}}
      {{- $_ := set $template.metadata.labels "app.kubernetes.io/name" "chronik-check" }}
      {{- toYaml $template.metadata | nindent 6 }}
    spec:
      restartPolicy: Never
      {{- pick $template.spec "automountServiceAccountToken" "enableServiceLinks" "securityContext" "imagePullSecrets" "nodeSelector" "tolerations" | toYaml | nindent 6 }}
      affinity: {{ pick $template.spec.affinity "nodeAffinity" | toJson }}
      volumes:
        {{- append $template.spec.volumes (dict "name" "data" "emptyDir" dict) | toYaml | nindent 8 }}
      containers:
        - command: [/usr/bin/chronik-server, level]
          {{- pick $node "name" "image" "imagePullPolicy" "securityContext" "volumeMounts" | toYaml | nindent 10 }}
          env:
            - name: CHRONIK_POD_NAME
              value: {{ $name }}-0
            {{- range $node.env }}
            {{- if not (has .name (list "CHRONIK_POD_NAME" "CHRONIK_MEMORY_LIMIT")) }}
            - {{ toJson . }}
            {{- end }}
            {{- end }}
          resources:
            limits: {cpu: 100m, memory: 256Mi}
{{- end }}
