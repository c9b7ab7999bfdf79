{{/* Settings are passed as environment variables. In ascending precedence: defaults, `.Values.settings`, and the
     settings that the chart derives. */}}

{{/* Settings of every pod. IPv6 listeners are IPv6-only, so each listener names both address families. */}}
{{- define "facteur.settings.all" -}}
server:
  data_dir: /data/facteur
  host_name: {{ include "facteur.hostName" . }}
listen:
  metrics: ["[::]:9464", "0.0.0.0:9464"]
{{- end -}}

{{/* Settings of the pods that clients and MTAs connect to. They run unprivileged and cannot bind ports below 1024. */}}
{{- define "facteur.settings.front" -}}
listen:
  imap: ["[::]:1143", "0.0.0.0:1143"]
  imaps: ["[::]:1993", "0.0.0.0:1993"]
  lmtp: ["[::]:1024", "0.0.0.0:1024"]
{{- if .Values.service.pop3 }}
  pop3: ["[::]:1110", "0.0.0.0:1110"]
  pop3s: ["[::]:1995", "0.0.0.0:1995"]
{{- end }}
{{- if .Values.service.managesieve }}
  managesieve: ["[::]:4190", "0.0.0.0:4190"]
{{- end }}
{{- if .Values.service.mta }}
  lookup: ["[::]:7724", "0.0.0.0:7724"]
  sasl: ["[::]:7725", "0.0.0.0:7725"]
{{- end }}
{{- /* JMAP on the client Service is behind IMAP's load balancer. Autoconfiguration alone does not imply this default, because an
     existing release may have exempted its port from the PROXY protocol. */}}
{{- $listen := .Values.settings.listen | default dict }}
{{- if and (eq (include "facteur.jmapScheme" .) "https") $listen.proxy_protocol_from (not (hasKey $listen "http_proxy_protocol_from")) }}
  http_proxy_protocol_from: {{ toJson $listen.proxy_protocol_from }}
{{- end }}
autoconfig:
{{- if .Values.service.autoconfig }}
  https: ["[::]:1443", "0.0.0.0:1443"]
{{- end }}
  ports: [imap=143, imaps=993, pop3=110, pop3s=995]
{{- include "facteur.settings.jmap" . }}
{{- include "facteur.settings.mailCertificate" . }}
{{- end -}}

{{- define "facteur.settings.api" -}}
{{- if include "facteur.hasApi" . -}}
listen:
  api: ["[::]:8443", "0.0.0.0:8443"]
{{- include "facteur.settings.mailCertificate" . }}
{{- end }}
{{- end -}}

{{- define "facteur.settings.mailCertificate" -}}
{{- if include "facteur.mailSecret" . }}
tls:
  cert_file: /etc/facteur/mail/tls.crt
  key_file: /etc/facteur/mail/tls.key
{{- end }}
{{- end -}}

{{/* Settings of every cluster member. */}}
{{- define "facteur.settings.cluster" -}}
tls:
  ca_dir: /etc/facteur/tls
cluster:
  seeds: {{ prepend ((.Values.site).seeds | default list) (printf "%s:7700" (include "facteur.nodesService" .)) | toJson }}
{{- end -}}

{{- define "facteur.settings.storage" -}}
server:
  roles: [storage]
  shutdown_delay: 0s
  shutdown_timeout: {{ .Values.storage.shutdownTimeout }}s
  {{- with .Values.storage.memoryBudget }}
  memory_budget_bytes: {{ . }}
  {{- end }}
listen:
  rpc: ["[::]:7700", "0.0.0.0:7700"]
{{- /* Nodes outside this list join the existing cluster. A cluster that grew from one node gets no list: otherwise
     node 1, restarted with an empty volume and unable to reach its peers, would bootstrap a second cluster. Neither does a
     release with seeds. */}}
{{- $initial := int (include "facteur.initialNodes" .) }}
{{- if and (not (.Values.site).seeds) (or (gt $initial 1) (eq (int .Values.storage.replicas) 1)) }}
cluster:
  nodes:
  {{- range $id := untilStep 1 (add1 $initial | int) 1 }}
    - {{ $id }}={{ include "facteur.storageName" $ }}-{{ $id }}.{{ include "facteur.nodesService" $ }}:7700
  {{- end }}
{{- end }}
{{- end -}}

{{- define "facteur.defaults.single" -}}
{{- /* The value is absent after `helm upgrade --reuse-values` from an older chart. */}}
{{- with .Values.storage.engine }}
storage:
  engine: {{ . }}
{{- end }}
{{- if .Values.storage.backupClaim }}
backup:
  destination: /backup/facteur
{{- end }}
{{- /* The root of the volume, because the server does not create this directory. */}}
{{- if .Values.storage.offloadClaim }}
offload:
  destination: /offload
{{- end }}
{{- end -}}

{{- define "facteur.defaults.storage" -}}
cluster:
  rebalance: true
  group_bytes_max: {{ include "facteur.groupBytesMax" . | default "0" | quote }}
  {{- if include "facteur.replacesLostVolume" . }}
  replace_lost_volume: true
  {{- end }}
{{ include "facteur.defaults.single" . }}
{{- end -}}

{{/* The environment of the installed storage pods, as a JSON object; empty if there are none. While its volumes are expanded, a
     release has pods but no StatefulSet. */}}
{{- define "facteur.installedVariables" -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "facteur.storageName" .) -}}
{{- $variables := dict -}}
{{- with dig "spec" "template" (lookup "v1" "Pod" .Release.Namespace (include "facteur.firstPod" .)) $set -}}
{{- range (first .spec.containers).env }}{{ $_ := set $variables .name .value }}{{ end -}}
{{- end -}}
{{- toJson $variables -}}
{{- end -}}

{{/* Unless `settings` say otherwise, a new installation has it, and an existing one keeps what it has. */}}
{{- define "facteur.replacesLostVolume" -}}
{{- $installed := include "facteur.installedVariables" . | fromJson -}}
{{- if or (not $installed) (eq (toString $installed.FACTEUR_CLUSTER__REPLACE_LOST_VOLUME) "true") }}true{{ end -}}
{{- end -}}

{{/* The default of `cluster.group_bytes_max`; empty for no splits. */}}
{{- define "facteur.groupBytesMax" -}}
{{- with include "facteur.installedVariables" . | fromJson -}}
{{- get . "FACTEUR_CLUSTER__GROUP_BYTES_MAX" -}}
{{- else -}}
{{- if include "facteur.foundsCluster" . }}500GiB{{ end -}}
{{- end -}}
{{- end -}}

{{/* Whether a release without pods certainly starts a new cluster. Splits cannot be undone, so they stay off in case of doubt. */}}
{{- define "facteur.foundsCluster" -}}
{{- $isNew := and (include "facteur.canLookUp" .) (not (.Values.site).seeds) -}}
{{- range include "facteur.nodeIds" (list . .Values.storage.replicas) | fromJsonArray -}}
{{- $claim := printf "data-%s-%s" (include "facteur.storageName" $) . -}}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim }}{{ $isNew = false }}{{ end -}}
{{- end -}}
{{- if $isNew }}true{{ end -}}
{{- end -}}

{{- define "facteur.settings.single" -}}
server:
  roles: [proxy, storage, lmtp]
  shutdown_delay: 0s
  shutdown_timeout: {{ .Values.storage.shutdownTimeout }}s
  {{- with .Values.storage.memoryBudget }}
  memory_budget_bytes: {{ . }}
  {{- end }}
{{- end -}}

{{- define "facteur.settings.proxy" -}}
server:
  roles: [proxy, lmtp]
  shutdown_delay: {{ .Values.proxy.shutdownDelay }}s
  shutdown_timeout: {{ .Values.proxy.shutdownTimeout }}s
  {{- with .Values.proxy.memoryBudget }}
  memory_budget_bytes: {{ . }}
  {{- end }}
{{- end -}}

{{/* Formats a value for an environment variable. Integers from values files arrive as floats, which would otherwise
     print as 8.388608e+06. */}}
{{- define "facteur.words" -}}
{{- if kindIs "slice" . -}}
{{- $words := list -}}
{{- range . }}{{ $words = append $words (include "facteur.words" .) }}{{ end -}}
{{ join "," $words }}
{{- else if and (kindIs "float64" .) (eq (floor .) .) -}}
{{ printf "%.0f" . }}
{{- else -}}
{{ toString . }}
{{- end -}}
{{- end -}}

{{/* Renders settings as container environment variables, sorted by name. */}}
{{- define "facteur.variables" -}}
{{- range $section, $options := . -}}
{{- range $option, $value := $options -}}
- name: FACTEUR_{{ upper $section }}__{{ upper $option }}
  value: {{ include "facteur.words" $value | quote }}
{{ end -}}
{{- end -}}
{{- end -}}
