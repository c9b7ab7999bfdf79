{{/* The release as one of a cluster's two sites. `helm upgrade --reuse-values` may lack the values. */}}

{{- define "facteur.firstNodeId" -}}
{{ (.Values.site).firstNodeId | default 1 | int }}
{{- end -}}

{{/* The IDs of the release's first nodes, as a JSON list of strings. Arguments: root context, number of nodes. */}}
{{- define "facteur.nodeIds" -}}
{{- $first := include "facteur.firstNodeId" (index . 0) | int -}}
{{ untilStep $first (add $first (index . 1) | int) 1 | toStrings | toJson }}
{{- end -}}

{{- define "facteur.lastNodeId" -}}
{{ add (include "facteur.firstNodeId" .) .Values.storage.replicas -1 }}
{{- end -}}

{{- define "facteur.firstPod" -}}
{{ include "facteur.storageName" . }}-{{ include "facteur.firstNodeId" . }}
{{- end -}}

{{/* A storage pod's advertised address. That of a named site also resolves in other namespaces. */}}
{{- define "facteur.advertise" -}}
{{- with (.Values.site).advertise -}}
{{ replace "{id}" "$(FACTEUR_CLUSTER__NODE_ID)" . | quote }}
{{- else -}}
$(POD_NAME).{{ include "facteur.nodesService" . }}{{ if (.Values.site).name }}.{{ .Release.Namespace }}.svc{{ end }}:7700
{{- end -}}
{{- end -}}

{{/* The known ports of both sites' storage nodes, as a JSON list of strings. A NetworkPolicy may see a connection before
     or after a load balancer translates its port. */}}
{{- define "facteur.peerPorts" -}}
{{- $addresses := (.Values.site).seeds | default list -}}
{{- with $template := (.Values.site).advertise -}}
{{- range include "facteur.nodeIds" (list $ $.Values.storage.replicas) | fromJsonArray -}}
{{- $addresses = append $addresses (replace "{id}" . $template) -}}
{{- end -}}
{{- end -}}
{{- $ports := list "7700" -}}
{{- range $addresses }}{{ $ports = append $ports (include "facteur.port" . | atoi | toString) }}{{ end -}}
{{ uniq $ports | toJson }}
{{- end -}}

{{- define "facteur.guards.site" -}}
{{- $site := .Values.site | default dict -}}
{{- $first := include "facteur.firstNodeId" . | int -}}
{{- if and (not $site.name) (or $site.seeds $site.advertise (gt $first 1)) -}}
{{- fail "site.name: required by the other values of `site`: set it to the name of this release's data centre" -}}
{{- end -}}
{{- if and $site.name (not .Values.tls.clusterSecret) -}}
{{- fail (printf "tls.clusterSecret: a site needs certificates: run %s, then add --set tls.clusterSecret=facteur-tls" (include "facteur.makeSecret" (list . "facteur-tls"))) -}}
{{- end -}}
{{- if and (gt $first 1) (not $site.seeds) -}}
{{- fail "site.seeds: nodes that do not start at ID 1 only join an existing cluster: list storage nodes of the other site as host:port" -}}
{{- end -}}
{{- /* An empty node with the name of an existing one would ask to replace it. */ -}}
{{- if and $site.seeds (not $site.firstNodeId) -}}
{{- fail "site.firstNodeId: the sites must not share node IDs: set it above those of the other site, such as 11, or to 1 if this release bootstrapped the cluster" -}}
{{- end -}}
{{- if and (gt $first 1) .Values.storage.initialNodes -}}
{{- fail "storage.initialNodes: the nodes of this release join an existing cluster: remove it" -}}
{{- end -}}
{{- range $site.seeds }}{{ include "facteur.guards.address" (list "site.seeds" .) }}{{ end -}}
{{- with $template := $site.advertise -}}
{{- if and (gt (int $.Values.storage.replicas) 1) (not (contains "{id}" .)) -}}
{{- fail "site.advertise: all storage nodes would have the same address: put {id} in it, as in mail-{id}.example.org:7700" -}}
{{- end -}}
{{- range include "facteur.nodeIds" (list $ $.Values.storage.replicas) | fromJsonArray -}}
{{- include "facteur.guards.address" (list "site.advertise" (replace "{id}" . $template)) -}}
{{- end -}}
{{- end -}}
{{- if and (or $site.seeds $site.advertise) .Values.networkPolicy.enabled (not .Values.networkPolicy.peers) -}}
{{- fail "networkPolicy.peers: the sites could not reach each other: add an ipBlock or a namespaceSelector for the other site's pods" -}}
{{- end -}}
{{- end -}}

{{/* Arguments: the value's name, an address. */}}
{{- define "facteur.guards.address" -}}
{{- $address := index . 1 -}}
{{- $port := include "facteur.port" $address | atoi -}}
{{- if not (and (regexMatch `^([A-Za-z0-9][-.A-Za-z0-9]*|\[[.:0-9A-Fa-f]+\]):[0-9]+$` $address) (le 1 $port) (le $port 65535)) -}}
{{- fail (printf "%s: %q is not an address: use host:port, such as mail-1.example.org:7700" (index . 0) $address) -}}
{{- end -}}
{{- end -}}

{{/* Arguments: root context, installed StatefulSet. */}}
{{- define "facteur.guards.installedSite" -}}
{{- $root := index . 0 -}}
{{- $spec := (index . 1).spec -}}
{{- range (first $spec.template.spec.containers).env -}}
{{- if and (eq .name "FACTEUR_CLUSTER__SITE") (not ($root.Values.site).name) -}}
{{- fail (printf "site.name: required, because the release is already the site %s: add its `site` values, or --reuse-values" .value) -}}
{{- end -}}
{{- if and (eq .name "FACTEUR_CLUSTER__SITE") (ne .value "main") (ne .value ($root.Values.site).name) -}}
{{- fail (printf "site.name: the release is the site %s, which cannot be renamed" .value) -}}
{{- end -}}
{{- end -}}
{{- $first := dig "ordinals" "start" 1 $spec | int -}}
{{- if ne $first (include "facteur.firstNodeId" $root | int) -}}
{{- fail (printf "site.firstNodeId: the release's nodes start at %d, which cannot be changed: add --set site.firstNodeId=%d" $first $first) -}}
{{- end -}}
{{- end -}}
