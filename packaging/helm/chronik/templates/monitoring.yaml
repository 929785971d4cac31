{{- $name := include "chronik.name" . }}
{{- $labels := merge (include "chronik.labels" . | fromYaml) .Values.monitoring.labels }}
{{- /* Without symbolic links, which is the default on Windows, Git writes the link's target into the file. */}}
{{- if and (or .Values.monitoring.alerts .Values.monitoring.dashboard) (hasPrefix "../" (.Files.Get "files/alerts.yml")) }}
{{- fail "the chart was checked out without symbolic links; copy alerts.yml and dashboard.json from examples/monitoring to its folder files/" }}
{{- end }}
{{- /* The alerts and the dashboard expect one job per cluster, with a name that starts with "chronik". */}}
{{- $job := printf "chronik/%s/%s" .Release.Namespace .Release.Name }}
{{- if .Values.monitoring.podMonitor }}
{{- $relabeling := dict "action" "replace" "targetLabel" "job" "replacement" $job }}
{{- $endpoint := dict "port" "metrics" "scheme" (ternary "https" "http" (hasSuffix "SSL" .Values.securityProtocol)) "relabelings" (list $relabeling) }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "chronik.selector" . | nindent 6 }}
  podMetricsEndpoints:
    {{- list (merge (deepCopy .Values.monitoring.endpoint) $endpoint) | toYaml | nindent 4 }}
{{- end }}
{{- if .Values.monitoring.alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- toYaml $labels | nindent 4 }}
spec:
  {{- .Files.Get "files/alerts.yml" | trim | nindent 2 }}
    {{- /* Without the PodMonitor, the name of the job is not known. */}}
    {{- if .Values.monitoring.podMonitor }}
    - name: chronik-pods
      rules:
        # A pending or evicted pod has no scrape target, so ChronikNodeDown does not see it.
        - alert: ChronikPodsMissing
          expr: {{ printf "%d - (count(up{job=%q}) or vector(0)) > 0" (int .Values.replicas) $job | quote }}
          for: 5m
          labels:
            severity: critical
            job: {{ $job | quote }}
          annotations:
            summary: {{ printf "{{ $value }} of %d pods have no scrape target." (int .Values.replicas) | quote }}
            description: {{ printf "Look for pending or missing pods with kubectl describe statefulset/%s --namespace %s." $name .Release.Namespace | quote }}
    {{- end }}
{{- end }}
{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- merge (deepCopy $labels) (dict "grafana_dashboard" "1") | toYaml | nindent 4 }}
data:
  chronik.json: |
    {{- .Files.Get "files/dashboard.json" | nindent 4 }}
{{- end }}
