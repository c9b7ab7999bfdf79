{{/* JMAP. `helm upgrade --reuse-values` may lack any of its values. */}}

{{/* The listener of the pods: "http" behind the Ingress, "https" on the client Service, or empty if JMAP is off. Each has
     its own port name, so that a rolling update from one to the other sends no client to the wrong one. */}}
{{- define "facteur.jmapScheme" -}}
{{- if (.Values.jmap).enabled -}}
{{ if (.Values.jmap.ingress).enabled }}http{{ else }}https{{ end }}
{{- end -}}
{{- end -}}

{{- define "facteur.jmapPort" -}}
{{ .Values.jmap.port | default 443 | int }}
{{- end -}}

{{/* Empty if the server takes the host from each request. */}}
{{- define "facteur.jmapUrl" -}}
{{- if .Values.jmap.url -}}
{{ trimSuffix "/" .Values.jmap.url }}
{{- else if (.Values.jmap.ingress).enabled -}}
https://{{ .Values.jmap.ingress.host }}
{{- end -}}
{{- end -}}

{{- define "facteur.settings.jmap" -}}
{{- with include "facteur.jmapScheme" . }}
jmap:
  {{- if eq . "https" }}
  https: ["[::]:1444", "0.0.0.0:1444"]
  {{- else }}
  http: ["[::]:1080", "0.0.0.0:1080"]
  {{- end }}
  {{- with include "facteur.jmapUrl" $ }}
  url: {{ quote . }}
  {{- end }}
  {{- with $.Values.jmap.trustedProxies }}
  trusted_proxies: {{ toJson . }}
  {{- end }}
{{- end }}
{{- end -}}

{{- define "facteur.guards.jmap" -}}
{{- $jmap := .Values.jmap | default dict -}}
{{- $scheme := include "facteur.jmapScheme" . -}}
{{- if and $scheme $jmap.url (not (regexMatch `^https://([A-Za-z0-9][-.A-Za-z0-9]*|\[[.:0-9A-Fa-f]+\])(:[0-9]+)?/?$` $jmap.url)) -}}
{{- fail (printf "jmap.url: clients could not use %q: give https:// and a host without a path, such as https://mail.example.org" $jmap.url) -}}
{{- end -}}
{{- if eq $scheme "https" }}{{ include "facteur.guards.jmapPort" . }}{{ end -}}
{{- if eq $scheme "http" }}{{ include "facteur.guards.jmapIngress" . }}{{ end -}}
{{- end -}}

{{- define "facteur.guards.jmapPort" -}}
{{- $port := include "facteur.jmapPort" . -}}
{{- $taken := dict "143" "IMAP" "993" "IMAP" -}}
{{- range $switch, $ports := dict "pop3" (list "110" "995") "managesieve" (list "4190") "autoconfig" (list "443") -}}
{{- if get $.Values.service $switch -}}
{{- range $ports }}{{ $_ := set $taken . (printf "service.%s" $switch) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- with get $taken $port -}}
{{- fail (printf "jmap.port: %s already uses port %s of the client Service: choose another, such as 8443, or use jmap.ingress" . $port) -}}
{{- end -}}
{{- end -}}

{{- define "facteur.guards.jmapIngress" -}}
{{- if not .Values.jmap.ingress.host -}}
{{- fail "jmap.ingress.host: the Ingress needs a DNS name: set it to the name that clients connect to, such as jmap.example.org" -}}
{{- end -}}
{{- if not .Values.jmap.trustedProxies -}}
{{- fail "jmap.trustedProxies: every request through the Ingress would get status 403, because only trusted proxies may use plain HTTP: add the network of its controller, such as 10.244.0.0/16" -}}
{{- end -}}
{{- /* There is no default: the trusted network usually holds other pods too, which could claim any client address. */ -}}
{{- if and .Values.networkPolicy.enabled (not .Values.networkPolicy.jmapFrom) -}}
{{- fail "networkPolicy.jmapFrom: the Ingress could not reach the pods: add a namespaceSelector or an ipBlock for its controller" -}}
{{- end -}}
{{- end -}}
