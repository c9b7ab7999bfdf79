{{/* Names and labels. Selectors and volume claim templates are immutable, so they contain no version. */}}

{{- define "facteur.fullname" -}}
{{- $name := .Values.nameOverride | default .Chart.Name -}}
{{- $whole := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) -}}
{{- /* The name and a revision hash must fit in a pod label of 63 characters. */ -}}
{{- .Values.fullnameOverride | default $whole | trunc 40 | trimSuffix "-" -}}
{{- end -}}

{{- define "facteur.selector" -}}
app.kubernetes.io/name: {{ .Values.nameOverride | default .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end -}}

{{- define "facteur.labels" -}}
{{ include "facteur.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end -}}

{{- define "facteur.nodesService" -}}
{{ include "facteur.fullname" . }}-nodes
{{- end -}}

{{- define "facteur.storageName" -}}
{{ include "facteur.fullname" . }}-storage
{{- end -}}

{{- define "facteur.stoppedName" -}}
{{ include "facteur.fullname" . }}-stopped
{{- end -}}

{{/* The component that clients connect to: the proxies, or the standalone storage pod. */}}
{{- define "facteur.frontComponent" -}}
{{ if .Values.tls.clusterSecret }}proxy{{ else }}storage{{ end }}
{{- end -}}

{{/* Not empty if the REST API is enabled. `helm upgrade --reuse-values` may lack the value. */}}
{{- define "facteur.hasApi" -}}
{{ if (.Values.api).enabled }}true{{ end }}
{{- end -}}

{{- define "facteur.hostName" -}}
{{ .Values.hostName | default (include "facteur.fullname" .) }}
{{- end -}}

{{- define "facteur.image" -}}
{{- with .Values.image -}}
{{ .repository }}{{ if .digest }}@{{ .digest }}{{ else }}:{{ .tag | default $.Chart.AppVersion }}{{ end }}
{{- end -}}
{{- end -}}

{{/* Number of the release's storage nodes that bootstrapped the cluster. */}}
{{- define "facteur.initialNodes" -}}
{{- $given := int .Values.storage.initialNodes -}}
{{- if ne (include "facteur.firstNodeId" .) "1" -}}
0
{{- else if $given -}}{{ $given }}{{- else -}}{{ eq (int .Values.storage.replicas) 1 | ternary 1 3 }}{{- end -}}
{{- end -}}

{{/* The command that creates the cluster Secret. A release that joins a cluster needs the existing CA, and `--renew` creates
     no other. Arguments: root context, Secret name. */}}
{{- define "facteur.makeSecret" -}}
{{- $root := index . 0 -}}
{{- $joining := "" -}}
{{- if ($root.Values.site).seeds -}}
{{- $joining = printf " --renew --storage-nodes %d" (add (include "facteur.firstNodeId" $root) $root.Values.tls.storageNodes -1 | min 99) -}}
{{- end -}}
`facteur pki secret --directory facteur-pki{{ $joining }} --name {{ index . 1 }}{{ with $root.Values.hostName }} --host-name {{ . }}{{ end }} | kubectl apply -n {{ $root.Release.Namespace }} -f -`
{{- if $joining }} with the directory of the cluster's CA{{ end -}}
{{- end -}}

{{/* The ServiceAccount of the storage nodes; empty for the default. `helm upgrade --reuse-values` may lack the value. */}}
{{- define "facteur.storageServiceAccount" -}}
{{- with .Values.storage.serviceAccount -}}
{{- if .name -}}
{{- .name -}}
{{- else if .create -}}
{{- include "facteur.storageName" $ -}}
{{- end -}}
{{- end -}}
{{- end -}}
