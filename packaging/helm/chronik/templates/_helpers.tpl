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

{{/* With --reuse-values, a value that is newer than the installed chart is missing instead of having its default. */}}
{{- define "chronik.updateStrategy" -}}
{{- if .Values.maintenance }}OnDelete{{ else }}{{ .Values.updateStrategy | default "RollingUpdate" }}{{ end -}}
{{- end }}

{{/* The Secret and key of each broker setting that comes from a Secret, as JSON. */}}
{{- define "chronik.secretSettings" -}}
{{- $settings := dict "chronik.raft.secret" (dict "name" (print (include "chronik.name" .) "-raft") "key" "secret") -}}
{{- if .Values.raftSecret.name -}}
{{- $_ := set $settings "chronik.raft.secret" .Values.raftSecret -}}
{{- end -}}
{{- if (.Values.previousRaftSecret).name -}}
{{- $_ := set $settings "chronik.raft.secret.previous" (merge (deepCopy .Values.previousRaftSecret) (dict "key" "secret")) -}}
{{- end -}}
{{- merge (deepCopy .Values.secretConfig) $settings | toJson -}}
{{- end }}

{{/*
The name changes with the settings, so a change replaces the pods and does not reach those that still run. The peers
are left out, so scaling replaces the pods only if it changes the default replication factor.
*/}}
{{- define "chronik.configName" -}}
{{- $settings := list (include "chronik.settings" .) .Values.clusterDomain (min 3 .Values.replicas) -}}
{{ include "chronik.name" . }}-config-{{ toJson $settings | sha256sum | trunc 16 }}
{{- end }}

{{/* The configuration file without its peers. */}}
{{- define "chronik.settings" -}}
{{- $bind := ternary "[::]" .Values.bindAddress (eq .Values.bindAddress "::") -}}
{{- $listeners := dict "listeners" (printf "CLIENTS://%s:%v" $bind .Values.ports.kafka) "listener.security.protocol.map" (print "CLIENTS:" .Values.securityProtocol) -}}
{{- if ne .Values.securityProtocol "PLAINTEXT" -}}
{{- $_ := set $listeners "listeners" (printf "%s,HEALTH://127.0.0.1:%v" $listeners.listeners .Values.ports.health) -}}
{{- $_ := set $listeners "listener.security.protocol.map" (printf "CLIENTS:%s,HEALTH:PLAINTEXT" .Values.securityProtocol) -}}
{{- end -}}
{{- $files := dict -}}
{{- $secretSettings := include "chronik.secretSettings" . | fromJson -}}
{{- /* Such a server would take the following references to files as the secrets themselves. */ -}}
{{- if regexMatch "^v?0\\.[0-5]($|[.-])" .Values.image.tag -}}
{{- fail (printf "image.tag %s is a release that cannot read secrets from files; use a later image, or the chart of that release" .Values.image.tag) -}}
{{- end -}}
{{- range $setting, $_ := $secretSettings -}}
{{- $_ := set $files $setting (printf "${directory:/etc/chronik-settings:%s}" $setting) -}}
{{- end -}}
{{- if .Values.tlsSecret -}}
{{- range list "ssl.keystore.location" "ssl.keystore.key" -}}
{{- if or (hasKey $.Values.config .) (hasKey $secretSettings .) -}}
{{- fail (printf "both tlsSecret and the setting %s provide the certificate; remove the setting, or set tlsSecret to an empty string" .) -}}
{{- end -}}
{{- end -}}
{{- $_ := set $files "ssl.keystore.location" "/etc/chronik-tls/tls.crt" -}}
{{- $_ := set $files "chronik.ssl.key.location" "/etc/chronik-tls/tls.key" -}}
{{- end -}}
{{- /* Settings from extraEnv cannot be checked here. */ -}}
{{- $names := concat (keys .Values.config) (keys $secretSettings) (keys $files) | join " " -}}
{{- if and (hasSuffix "SSL" .Values.securityProtocol) (not (contains "ssl.keystore" $names)) (not .Values.extraEnv) -}}
{{- fail (printf "securityProtocol %s needs a certificate; set tlsSecret, or ssl.keystore.location in config" .Values.securityProtocol) -}}
{{- end -}}
{{- if and .Values.tlsSecret (not (hasSuffix "SSL" .Values.securityProtocol)) (not (hasKey .Values.config "listeners")) -}}
{{- fail (printf "tlsSecret has no effect with securityProtocol %s; use SSL or SASL_SSL" .Values.securityProtocol) -}}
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
{{- range $key, $value := merge (deepCopy .Values.config) $listeners | merge $files }}
{{- if and (kindIs "float64" $value) (ge $value 9007199254740992.0) }}
{{- fail (printf "Helm has rounded the value of %s to %s; put the number in quotes" $key (toJson $value)) }}
{{- end }}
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
