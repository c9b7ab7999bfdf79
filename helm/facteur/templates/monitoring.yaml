{{- $fullname := include "facteur.fullname" . }}
{{- $runbooks := .Values.monitoring.rules.runbookBaseUrl | default "docs/runbooks" | trimSuffix "/" }}
{{- with .Values.monitoring.serviceMonitor }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $fullname }}
  labels:
    {{- include "facteur.labels" $ | nindent 4 }}
    {{- with .labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # The alerts treat targets with the same job label as one cluster.
  jobLabel: app.kubernetes.io/instance
  selector:
    matchLabels:
      {{- include "facteur.selector" $ | nindent 6 }}
      app.kubernetes.io/component: metrics
  endpoints:
    - port: metrics
      interval: {{ .interval }}
{{- end }}
{{- end }}
{{- with .Values.monitoring.rules }}
{{- if .enabled }}
{{- range $path, $_ := $.Files.Glob "files/rules/*.yaml" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $fullname }}-{{ base $path | trimSuffix ".yaml" | replace "." "-" | trimPrefix "facteur-" }}
  labels:
    {{- include "facteur.labels" $ | nindent 4 }}
    {{- with $.Values.monitoring.rules.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- include "facteur.rules" (list $ ($.Files.Get $path | replace "docs/runbooks" $runbooks)) | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.monitoring.dashboards }}
{{- if .enabled }}
{{- range $path, $_ := $.Files.Glob "files/dashboards/*.json" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $fullname }}-{{ base $path | trimSuffix ".json" | trimPrefix "facteur-" }}
  labels:
    {{- include "facteur.labels" $ | nindent 4 }}
    {{- toYaml $.Values.monitoring.dashboards.labels | nindent 4 }}
data:
  {{ base $path }}: |-
    {{- /* Without whitespace, because `kubectl apply` copies an object into an annotation of at most 256 KiB. */}}
    {{- $.Files.Get $path | replace "docs/runbooks" $runbooks | mustFromJson | mustToRawJson | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}
