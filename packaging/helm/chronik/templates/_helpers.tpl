{{/* Kubernetes appends 11 characters to a StatefulSet's name for a label of at most 63. */}}
{{- define "chronik.name" -}}
{{- ternary .Release.Name (printf "%s-chronik" .Release.Name) (contains "chronik" .Release.Name) | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{- define "chronik.selector" -}}
app.kubernetes.io/name: chronik
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "chronik.labels" -}}
{{ include "chronik.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* The configuration file without its peers. */}}
{{- define "chronik.settings" -}}
{{- $bind := ternary "[::]" .Values.bindAddress (eq .Values.bindAddress "::") -}}
{{- $listeners := dict "listeners" (printf "CLIENTS://%s:%v" $bind .Values.ports.kafka) "listener.security.protocol.map" (print "CLIENTS:" .Values.securityProtocol) -}}
{{- if ne .Values.securityProtocol "PLAINTEXT" -}}
{{- $_ := set $listeners "listeners" (printf "%s,HEALTH://127.0.0.1:%v" $listeners.listeners .Values.ports.health) -}}
{{- $_ := set $listeners "listener.security.protocol.map" (printf "CLIENTS:%s,HEALTH:PLAINTEXT" .Values.securityProtocol) -}}
{{- end -}}
auto_readmit = {{ .Values.autoReadmit | quote }}
metrics_port = {{ .Values.ports.metrics }}
{{- if .Values.schemaRegistry.enabled }}
schema_registry = "{{ $bind }}:{{ .Values.schemaRegistry.port }}"
{{- /* The registry checks the host name of clients that it cannot tell from a browser. */}}
{{- $service := printf "%s.%s" (include "chronik.name" .) .Release.Namespace }}
http_hosts = {{ toJson (list $service (print $service ".svc") (print $service ".svc." .Values.clusterDomain)) }}
{{- end }}
{{- if .Values.webUi.enabled }}
http = {{ .Values.webUi.port }}
{{- end }}

[bind]
raft = "{{ $bind }}:{{ .Values.ports.raft }}"

[config]
{{- /* JSON scalars are valid TOML. `quote` would print large numbers with an exponent. */}}
{{- range $key, $value := merge (deepCopy .Values.config) $listeners }}
{{ toJson $key }} = {{ toJson $value }}
{{- end }}
{{- end }}

{{/*
Every pod is a peer, not only the first three. A cluster is bootstrapped only if all peers have empty volumes, so a
single volume that still has data prevents a second cluster.
*/}}
{{- define "chronik.peers" -}}
{{- $name := include "chronik.name" . -}}
{{- range $id := until (int .Values.replicas) }}
[[peers]]
id = {{ $id }}
addr = "{{ $name }}-{{ $id }}.{{ $name }}-nodes.{{ $.Release.Namespace }}.svc.{{ $.Values.clusterDomain }}:{{ $.Values.ports.kafka }}"
raft_port = {{ $.Values.ports.raft }}
{{- end }}
{{- end }}
