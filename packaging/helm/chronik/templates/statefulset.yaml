{{- $name := include "chronik.name" . -}}
{{- $hasTls := hasSuffix "SSL" .Values.securityProtocol -}}
{{- $clientAuth := get .Values.config "listener.name.clients.ssl.client.auth" | default (get .Values.config "ssl.client.auth") -}}
{{- $secretSettings := include "chronik.secretSettings" . | fromJson -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "chronik.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No pod is ready without its peers, so they must start together. Updates still replace one pod at a time.
  podManagementPolicy: Parallel
  updateStrategy:
    type: {{ include "chronik.updateStrategy" . }}
    {{- /* The API server rejects this field next to OnDelete, and Helm removes it only if the chart has set it. */}}
    {{- if eq (include "chronik.updateStrategy" .) "RollingUpdate" }}
    rollingUpdate:
      partition: 0
    {{- else }}
    rollingUpdate: null
    {{- end }}
  selector:
    matchLabels:
      {{- include "chronik.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "chronik.labels" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      automountServiceAccountToken: false
      # A Service named chronik would otherwise define CHRONIK_ variables.
      enableServiceLinks: false
      {{- if .Values.maintenance }}
      # The waiting command has no signal handler, so as PID 1 it ignores SIGTERM.
      terminationGracePeriodSeconds: 1
      {{- else }}
      terminationGracePeriodSeconds: {{ add .Values.stopWaitSeconds 30 }}
      {{- end }}
      securityContext:
        {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ . | quote }}
        {{- end }}
      {{- end }}
      {{- range $field := list "affinity" "nodeSelector" "tolerations" "topologySpreadConstraints" "priorityClassName" }}
      {{- with get $.Values $field }}
      {{- dict $field . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      {{- if not .Values.affinity }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
            - weight: 100
              podAffinityTerm:
                topologyKey: {{ . }}
                labelSelector:
                  matchLabels:
                    {{- include "chronik.selector" $ | nindent 20 }}
            {{- end }}
      {{- end }}
      containers:
        - name: chronik
          image: "{{ required "set image.repository to an image built from packaging/Dockerfile" .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          command:
            - /usr/bin/chronik-server
            {{- if .Values.maintenance }}
            # The image has no sleep command. This waits for a node that never starts.
            - health
            - --wait=4294967295
            {{- end }}
          env:
            - name: CHRONIK_POD_NAME
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            - name: CHRONIK_CLUSTER_CONFIG
              value: /etc/chronik/node.toml
            # A subdirectory, because the root of a volume belongs to root and may contain lost+found.
            - name: CHRONIK_DATA_DIR
              value: /var/lib/chronik/data
            {{- if ((.Values.resources).limits).memory }}
            - name: CHRONIK_MEMORY_LIMIT
              valueFrom:
                resourceFieldRef:
                  resource: limits.memory
                  divisor: "1"
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            {{- range list "kafka" "raft" "metrics" }}
            - name: {{ . }}
              containerPort: {{ get $.Values.ports . }}
            {{- end }}
            {{- if .Values.schemaRegistry.enabled }}
            - name: schema-registry
              containerPort: {{ .Values.schemaRegistry.port }}
            {{- end }}
          {{- /* The kubelet has no client certificate, so it cannot use the HTTP checks if one is required. */}}
          {{- $needsCertificate := and $hasTls (eq (toString $clientAuth | lower) "required") }}
          readinessProbe:
            {{- if $needsCertificate }}
            exec:
              command: [/usr/bin/chronik-server, health]
            {{- else }}
            httpGet:
              path: /readyz
              port: metrics
              scheme: {{ ternary "HTTPS" "HTTP" $hasTls }}
            {{- end }}
            periodSeconds: 5
            timeoutSeconds: 6
          {{- if not .Values.maintenance }}
          # This probe passes while the node loads its logs, so no startup probe is needed.
          livenessProbe:
            {{- if $needsCertificate }}
            tcpSocket:
              port: metrics
            {{- else }}
            httpGet:
              path: /healthz
              port: metrics
              scheme: {{ ternary "HTTPS" "HTTP" $hasTls }}
            {{- end }}
            periodSeconds: 10
            timeoutSeconds: 6
            failureThreshold: 6
            # The kubelet runs the preStop hook before this restart too, and a hung node never reports that it is safe to stop.
            terminationGracePeriodSeconds: 10
          {{- if and .Values.stopWaitSeconds (ge (int .Values.replicas) 3) }}
          lifecycle:
            preStop:
              exec:
                command: [/usr/bin/chronik-server, health, --safe-to-stop, --wait, {{ .Values.stopWaitSeconds | int | quote }}]
          {{- end }}
          {{- end }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - name: data
              mountPath: /var/lib/chronik
            - name: config
              mountPath: /etc/chronik
              readOnly: true
            - name: settings
              mountPath: /etc/chronik-settings
              readOnly: true
            {{- if .Values.tlsSecret }}
            - name: tls
              mountPath: /etc/chronik-tls
              readOnly: true
            {{- end }}
            {{- range $index, $secret := .Values.secretMounts }}
            - name: secret-{{ $index }}
              mountPath: /etc/chronik-secrets/{{ $secret }}
              readOnly: true
            {{- end }}
      volumes:
        - name: config
          secret:
            secretName: {{ include "chronik.configName" . }}
        - name: settings
          projected:
            sources:
              {{- range $setting, $source := $secretSettings }}
              - secret:
                  name: {{ $source.name | quote }}
                  items:
                    - key: {{ $source.key | quote }}
                      path: {{ $setting | quote }}
              {{- end }}
        {{- with .Values.tlsSecret }}
        - name: tls
          secret:
            secretName: {{ . | quote }}
        {{- end }}
        {{- range $index, $secret := .Values.secretMounts }}
        - name: secret-{{ $index }}
          secret:
            secretName: {{ $secret | quote }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size | quote }}
