{{/* Fragments shared by all pods. */}}

{{- define "facteur.podSecurity" -}}
runAsNonRoot: true
{{- /* The values are absent after `helm upgrade --reuse-values` from an older chart. */}}
{{- $ids := .Values.podSecurity | default dict }}
{{- if not $ids.assignedByPlatform }}
{{- range list "runAsUser" "runAsGroup" "fsGroup" }}
{{ . }}: {{ dig . 65532 $ids | int64 }}
{{- end }}
{{- end }}
# Changing the ownership of millions of files at every start would take longer than the other nodes wait.
fsGroupChangePolicy: OnRootMismatch
seccompProfile:
  type: RuntimeDefault
{{- end -}}

{{- define "facteur.containerSecurity" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities:
  drop: [ALL]
{{- end -}}

{{/* Pod spec fields common to all components. Arguments: root context, the component's values. */}}
{{- define "facteur.podCommon" -}}
{{- $root := index . 0 -}}
{{- $part := index . 1 -}}
automountServiceAccountToken: false
# Service link variables would collide with Facteur's FACTEUR_ prefix.
enableServiceLinks: false
securityContext:
  {{- include "facteur.podSecurity" $root | nindent 2 }}
{{- with $root.Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
{{- end }}
{{- with $part.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $part.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with $part.priorityClassName }}
priorityClassName: {{ . }}
{{- end }}
{{- end -}}

{{/* Environment variables that identify the pod. They come first, because `$(NAME)` expands only earlier variables. */}}
{{- define "facteur.podIdentity" -}}
{{- range $name, $path := dict "POD_NAME" "metadata.name" "POD_UID" "metadata.uid" "POD_NAMESPACE" "metadata.namespace" "NODE_NAME" "spec.nodeName" -}}
- name: {{ $name }}
  valueFrom:
    fieldRef:
      apiVersion: v1
      fieldPath: {{ $path }}
{{ end -}}
- name: OTEL_RESOURCE_ATTRIBUTES
  value: k8s.pod.name=$(POD_NAME),k8s.pod.uid=$(POD_UID),k8s.namespace.name=$(POD_NAMESPACE),k8s.node.name=$(NODE_NAME),service.instance.id=$(POD_NAME){{ include "facteur.serviceIdentity" . }}
{{- end -}}

{{/* Resource attributes from which Prometheus derives the job NAMESPACE/RELEASE. Empty if the values name the service, or
     expect its default name in the rules: adding either attribute would change their job. */}}
{{- define "facteur.serviceIdentity" -}}
{{- $telemetry := .Values.settings.telemetry | default dict -}}
{{- $attributes := include "facteur.words" ($telemetry.resource_attributes | default "") -}}
{{- $isNamed := or $telemetry.service_name (regexMatch `(^|[,\s])service\.name(space)?\s*=` $attributes) -}}
{{- range concat (.Values.storage.extraEnv | default list) (.Values.proxy.extraEnv | default list) -}}
{{- $isNamed = or $isNamed (eq .name "OTEL_SERVICE_NAME") -}}
{{- end -}}
{{- if not (or $isNamed (eq (dig "targetLabels" "job" "" .Values.monitoring.rules) "facteur")) -}}
,service.namespace=$(POD_NAMESPACE),service.name={{ .Release.Name }}
{{- end -}}
{{- end -}}

{{- define "facteur.probes" -}}
# Succeeds during log replay and without a quorum: a restart would help in neither case.
livenessProbe:
  httpGet:
    path: /livez
    port: metrics
  initialDelaySeconds: 10
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
# Storage: every group has a leader, and this node's voters have caught up, so that a rolling update or a drain may take the
# next pod. Proxy: it has reached a storage node.
readinessProbe:
  httpGet:
    path: /readyz
    port: metrics
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 2
{{- end -}}

{{/* The end of `env`, and `envFrom`. Argument: the component's values. */}}
{{- define "facteur.extraEnv" -}}
{{- with .extraEnv }}
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .extraEnvFrom }}
envFrom:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* Mounts of `secretFiles` and `extraVolumeMounts`. Argument: the component's values. */}}
{{- define "facteur.extraMounts" -}}
{{- range $index, $name := .secretFiles }}
- name: secret-{{ $index }}
  mountPath: /etc/facteur/secrets/{{ $name }}
  readOnly: true
{{- end }}
{{- with .extraVolumeMounts }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{- define "facteur.extraVolumes" -}}
{{- range $index, $name := .secretFiles }}
- name: secret-{{ $index }}
  secret:
    secretName: {{ $name }}
    defaultMode: 0440
{{- end }}
{{- with .extraVolumes }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* ConfigMap key of a Sieve script; keys cannot contain slashes. Argument: the script's path. */}}
{{- define "facteur.sieveKey" -}}
{{ . | replace "/" "__" }}
{{- end -}}

{{/* Volume with the global Sieve scripts in their directories. */}}
{{- define "facteur.sieveVolume" -}}
- name: sieve
  configMap:
    name: {{ include "facteur.fullname" . }}-sieve
    items:
      {{- range $path, $_ := .Values.sieveScripts }}
      - key: {{ include "facteur.sieveKey" $path }}
        path: {{ $path }}
      {{- end }}
{{- end -}}

{{- define "facteur.frontPorts" -}}
- name: imap
  containerPort: 1143
- name: imaps
  containerPort: 1993
- name: lmtp
  containerPort: 1024
{{- if .Values.service.pop3 }}
- name: pop3
  containerPort: 1110
- name: pop3s
  containerPort: 1995
{{- end }}
{{- if .Values.service.managesieve }}
- name: managesieve
  containerPort: 4190
{{- end }}
{{- if .Values.service.autoconfig }}
- name: autoconfig
  containerPort: 1443
{{- end }}
{{- if eq (include "facteur.jmapScheme" .) "https" }}
- name: jmap
  containerPort: 1444
{{- else if include "facteur.jmapScheme" . }}
- name: jmap-http
  containerPort: 1080
{{- end }}
{{- if .Values.service.mta }}
- name: lookup
  containerPort: 7724
- name: sasl
  containerPort: 7725
{{- end }}
{{- end -}}

{{- define "facteur.image.fields" -}}
image: {{ include "facteur.image" . }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
# Lets `kubectl describe pod` show why the process exited, such as an invalid setting.
terminationMessagePolicy: FallbackToLogsOnError
{{- end -}}

{{/* `storage.affinity`, plus a term that keeps storage pods apart: on one Kubernetes node they would fail together. */}}
{{- define "facteur.storageAffinity" -}}
{{- $labels := set (include "facteur.selector" . | fromYaml) "app.kubernetes.io/component" "storage" -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" $labels) -}}
{{- $kind := "requiredDuringSchedulingIgnoredDuringExecution" -}}
{{- if .Values.storage.sharedMachines -}}
{{- $kind = "preferredDuringSchedulingIgnoredDuringExecution" -}}
{{- $term = dict "weight" 100 "podAffinityTerm" $term -}}
{{- end -}}
{{- $affinity := .Values.storage.affinity | default dict | deepCopy -}}
{{- $apart := $affinity.podAntiAffinity | default dict -}}
{{- $_ := set $apart $kind (prepend (get $apart $kind | default list) $term) -}}
{{- set $affinity "podAntiAffinity" $apart | toYaml -}}
{{- end -}}
