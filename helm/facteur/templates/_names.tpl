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

{{/* The command that creates the cluster Secret. A release that joins a cluster needs the existing CA. Arguments: root context,
     Secret name. */}}
{{- define "facteur.makeSecret" -}}
{{- include "facteur.secretCommand" (append . ((index . 0).Values.site).seeds) -}}
{{- end -}}

{{/* The command that adds the certificates of further nodes to the cluster Secret. */}}
{{- define "facteur.extendSecret" -}}
{{- include "facteur.secretCommand" (list . .Values.tls.clusterSecret true) -}}
{{- end -}}

{{/* Arguments: root context, Secret name, whether the CA exists. `--renew` creates no other CA. Without `--server-side`, kubectl
     copies the Secret into an annotation of at most 256 KiB, which about 200 nodes fill. */}}
{{- define "facteur.secretCommand" -}}
{{- $root := index . 0 -}}
{{- $hasCa := index . 2 -}}
{{- $last := add (include "facteur.firstNodeId" $root) (include "facteur.certificatesWanted" $root) -1 | min 500 -}}
`facteur pki secret --directory facteur-pki{{ if $hasCa }} --renew{{ end }}
{{- if or $hasCa (gt $last 9) }} --storage-nodes {{ $last }}{{ end }} --name {{ index . 1 }}
{{- with $root.Values.hostName }} --host-name {{ . }}{{ end }} | kubectl apply
{{- if gt $last 150 }} --server-side{{ end }} -n {{ $root.Release.Namespace }} -f -`
{{- if $hasCa }} with the directory of the cluster's CA{{ end -}}
{{- end -}}

{{/* `tls.storageNodes`, or the value to raise it to. That leaves room to grow, because each change restarts the pods. */}}
{{- define "facteur.certificatesWanted" -}}
{{- $replicas := int .Values.storage.replicas -}}
{{- $mounted := int .Values.tls.storageNodes -}}
{{- gt $replicas $mounted | ternary (mul 2 $replicas | min 500 | max $replicas) $mounted -}}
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
