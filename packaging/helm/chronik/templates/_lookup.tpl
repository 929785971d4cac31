{{/*
Returns the object with a kind and a name in the release's namespace as JSON, or {} if it does not exist or Helm has no
API server. An empty name returns the list of all objects of the kind. The tests replace this file, so it
must be the only one that calls lookup.
*/}}
{{- define "chronik.lookup" -}}
{{- lookup (ternary "apps/v1" "v1" (eq .kind "StatefulSet")) .kind .namespace .name | toJson -}}
{{- end }}
