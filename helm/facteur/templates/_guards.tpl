{{/* Rejects combinations of values that would lose mail or fail to start. Each message names the value and the fix. */}}
{{- define "facteur.guards" -}}
{{- include "facteur.guards.site" . -}}
{{- include "facteur.guards.replicas" . -}}
{{- include "facteur.guards.tls" . -}}
{{- if include "facteur.hasApi" . }}{{ include "facteur.guards.api" . }}{{ end -}}
{{- include "facteur.guards.jmap" . -}}
{{- include "facteur.guards.settings" . -}}
{{- include "facteur.guards.secretFiles" . -}}
{{- include "facteur.guards.offload" . -}}
{{- include "facteur.guards.webhook" . -}}
{{- include "facteur.guards.extras" . -}}
{{- include "facteur.guards.before" . -}}
{{- end -}}

{{- define "facteur.guards.replicas" -}}
{{- $replicas := int .Values.storage.replicas -}}
{{- $first := include "facteur.firstNodeId" . | int -}}
{{- $last := include "facteur.lastNodeId" . | int -}}
{{- if eq $replicas 2 -}}
{{- fail "storage.replicas: 2 storage nodes tolerate no failure, so they are less available than 1: set 1 or 3" -}}
{{- end -}}
{{- /* A stale entry would let a later upgrade scale that node down while it holds mail. */ -}}
{{- range .Values.storage.decommissioned -}}
{{- if and (ge (int .) $first) (le (int .) $last) -}}
{{- fail (printf "storage.decommissioned: node-%d was decommissioned and would be started again: remove its number from the list, for example with --set-json 'storage.decommissioned=[]'. If `facteur cluster members` lists node-%d, it has joined again and needs its volume. Only otherwise, first delete its old volume with `kubectl delete pvc -n %s data-%s-%d` if it still exists" (int .) (int .) $.Release.Namespace (include "facteur.storageName" $) (int .)) -}}
{{- end -}}
{{- end -}}
{{- range .Values.storage.stopped -}}
{{- if or (lt (int .) $first) (gt (int .) $last) -}}
{{- fail (printf "storage.stopped: there is no pod %s-%d: list only numbers from %d to %d" (include "facteur.storageName" $) (int .) $first $last) -}}
{{- end -}}
{{- end -}}
{{- if and (gt $replicas 1) (not .Values.tls.clusterSecret) -}}
{{- fail (printf "tls.clusterSecret: %d storage nodes need certificates: run %s, then add --set tls.clusterSecret=facteur-tls" $replicas (include "facteur.makeSecret" (list . "facteur-tls"))) -}}
{{- end -}}
{{- $hasIssuer := not (empty .Values.tls.clusterIssuer.name) -}}
{{- if and (gt $last 500) (not $hasIssuer) -}}
{{- fail (printf "%s: `facteur pki secret` issues certificates only up to node-500: lower it, or set tls.clusterIssuer" (gt $first 1 | ternary "site.firstNodeId" "storage.replicas")) -}}
{{- end -}}
{{- if gt $replicas (int .Values.tls.storageNodes) -}}
{{- $issue := $hasIssuer | ternary "" (printf "run %s, then " (include "facteur.extendSecret" .)) -}}
{{- fail (printf "tls.storageNodes: only the certificates of %d storage nodes are mounted: %sadd --set tls.storageNodes=%s" (int .Values.tls.storageNodes) $issue (include "facteur.certificatesWanted" .)) -}}
{{- end -}}
{{- end -}}

{{- define "facteur.guards.tls" -}}
{{- with .Values.tls -}}
{{- if and .clusterIssuer.name (not .clusterSecret) -}}
{{- fail "tls.clusterIssuer: cert-manager does not create the shared cluster secret: set tls.clusterSecret to a Secret with 32 random bytes under the key cluster.secret" -}}
{{- end -}}
{{- if and (.trustBundle).configMap (not .clusterIssuer.name) -}}
{{- fail "tls.trustBundle: without cert-manager, the CAs come from tls.clusterSecret: set tls.clusterIssuer.name, or rotate with `facteur pki replace`" -}}
{{- end -}}
{{- if and .mailIssuer.name .mailSecret -}}
{{- fail "tls.mailIssuer: conflicts with tls.mailSecret: set only one of them" -}}
{{- end -}}
{{- if and .mailIssuer.name (not $.Values.hostName) -}}
{{- fail "tls.mailIssuer: the certificate needs a DNS name: set hostName to the name that clients connect to" -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "facteur.guards.api" -}}
{{- if and .Values.api.hostName (or .Values.tls.mailSecret (not (include "facteur.mailSecret" .))) -}}
{{- fail "api.hostName: the chart can add a name only to a certificate from cert-manager: set tls.mailIssuer, or remove the value and add the name to your own certificate" -}}
{{- end -}}
{{- $admitsOutside := not .Values.networkPolicy.enabled -}}
{{- range .Values.networkPolicy.apiFrom }}{{ if .ipBlock }}{{ $admitsOutside = true }}{{ end }}{{ end -}}
{{- if and (ne (dig "service" "type" "ClusterIP" .Values.api) "ClusterIP") (not $admitsOutside) -}}
{{- fail "networkPolicy.apiFrom: clients outside the cluster could not reach the API Service: add an ipBlock with their network" -}}
{{- end -}}
{{- end -}}

{{/* Settings that the chart derives from the pods' ports, volumes and names. */}}
{{- define "facteur.guards.settings" -}}
{{- $instead := dict
  "server.host_name" "hostName"
  "server.shutdown_delay" "proxy.shutdownDelay"
  "server.shutdown_timeout" "storage.shutdownTimeout and proxy.shutdownTimeout"
  "server.roles" "tls.clusterSecret"
  "listen.pop3" "service.pop3" "listen.pop3s" "service.pop3" "listen.managesieve" "service.managesieve"
  "listen.lookup" "service.mta" "listen.sasl" "service.mta" "listen.api" "api.enabled"
  "autoconfig.http" "service.autoconfig" "autoconfig.https" "service.autoconfig" "autoconfig.ports" ""
  "jmap.https" "jmap.enabled" "jmap.http" "jmap.ingress" "jmap.url" "jmap.url" "jmap.trusted_proxies" "jmap.trustedProxies"
  "server.data_dir" "" "listen.imap" "" "listen.imaps" "" "listen.lmtp" "" "listen.metrics" "" "listen.rpc" ""
  "tls.ca_dir" "tls.clusterSecret" "tls.cert_file" "tls.mailSecret" "tls.key_file" "tls.mailSecret"
  "cluster.node_id" "" "cluster.nodes" "storage.initialNodes" "cluster.zone" ""
  "cluster.site" "site.name" "cluster.seeds" "site.seeds" "cluster.advertise" "site.advertise" -}}
{{- with dig "telemetry" "otlp_endpoint" "" .Values.settings -}}
{{- if not (regexMatch "^https?://" (toString .)) -}}
{{- fail "settings.telemetry.otlp_endpoint: the URL must start with http:// or https://" -}}
{{- end -}}
{{- end -}}
{{- range $section, $options := .Values.settings -}}
{{- range $option, $_ := $options -}}
{{- $key := printf "%s.%s" $section $option -}}
{{- if hasKey $instead $key -}}
{{- $other := get $instead $key -}}
{{- fail (printf "settings.%s: this setting is managed by the chart: %s" $key (empty $other | ternary "remove it" (printf "use %s" $other))) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Storage nodes fail to start if a file named in the settings is missing. Proxies also need the client CA, to
     verify client certificates, and the telemetry files. In a cluster, only proxies need the passthrough files. */}}
{{- define "facteur.guards.secretFiles" -}}
{{- range $section, $options := .Values.settings -}}
{{- range $option, $file := $options -}}
{{- if hasPrefix "/etc/facteur/secrets/" (toString $file) -}}
{{- $name := index (splitList "/" $file) 4 -}}
{{- $setting := printf "settings.%s.%s" $section $option -}}
{{- $isPassthrough := eq $section "passthrough" -}}
{{- $hasProxies := not (empty $.Values.tls.clusterSecret) -}}
{{- if not (or (has $name $.Values.storage.secretFiles) (and $isPassthrough $hasProxies)) -}}
{{- fail (printf "storage.secretFiles: storage nodes would not start without %s: add the Secret %s" $setting $name) -}}
{{- end -}}
{{- if and (or $isPassthrough (eq $section "telemetry") (eq $option "client_ca_file")) $hasProxies (not (has $name $.Values.proxy.secretFiles)) -}}
{{- fail (printf "proxy.secretFiles: proxies would not start without %s: add the Secret %s" $setting $name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* A lost or damaged object is repaired from the backup, so the two must not fail together. */}}
{{- define "facteur.guards.offload" -}}
{{- $settings := .Values.settings -}}
{{- with .Values.storage -}}
{{- if and (dig "offload" "destination" .offloadClaim $settings) (not (dig "backup" "destination" .backupClaim $settings)) -}}
{{- $value := dig "offload" "destination" "" $settings | empty | ternary "storage.offloadClaim" "settings.offload.destination" -}}
{{- fail (printf "%s: nothing is offloaded without a backup: set storage.backupClaim or settings.backup.destination" $value) -}}
{{- end -}}
{{- if and .offloadClaim (eq .offloadClaim (default "" .backupClaim)) -}}
{{- fail "storage.offloadClaim: offloaded mail would be lost together with its backup: use another claim than storage.backupClaim" -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{- define "facteur.guards.webhook" -}}
{{- with dig "webhook" "url" "" .Values.settings -}}
{{- if not (regexMatch `^(https://|http://(localhost|127[.0-9]+|\[::1\])([:/?]|$))` (toString . | trim | lower)) -}}
{{- fail "settings.webhook.url: only loopback may be reached without TLS: use a URL that starts with https://" -}}
{{- end -}}
{{- if not (dig "webhook" "secret_file" "" $.Values.settings) -}}
{{- fail "settings.webhook.secret_file: storage nodes would not start without a signing secret: set it to /etc/facteur/secrets/NAME/KEY, and add the Secret NAME to storage.secretFiles" -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Additions to a pod must not replace its identity, its settings or its mail. */}}
{{- define "facteur.guards.extras" -}}
{{- range $name, $part := dict "storage" .Values.storage "proxy" .Values.proxy -}}
{{- range $label, $_ := $part.podLabels -}}
{{- if regexMatch "^app[.]kubernetes[.]io/(name|instance|component)$" $label -}}
{{- fail (printf "%s.podLabels: the chart selects its pods by %s: remove it" $name $label) -}}
{{- end -}}
{{- end -}}
{{- range $part.extraEnv -}}
{{- if regexMatch "^(FACTEUR_.*|POD_(NAME|UID|NAMESPACE)|NODE_NAME|OTEL_RESOURCE_ATTRIBUTES)$" .name -}}
{{- fail (printf "%s.extraEnv: %s is managed by the chart: remove it, and configure Facteur in `settings`" $name .name) -}}
{{- end -}}
{{- end -}}
{{- range $part.extraVolumes -}}
{{- if or (regexMatch "^(data|tls|mail-tls|sieve|backup|offload|stopped-nodes|secret-[0-9]+)$" .name) (and $part.salvageClaim (eq .name "salvage")) -}}
{{- fail (printf "%s.extraVolumes: the chart uses the name %s: choose another" $name .name) -}}
{{- end -}}
{{- end -}}
{{- range $part.extraVolumeMounts -}}
{{- if regexMatch "^/data(/|$)" (printf "/%s" .mountPath | clean) -}}
{{- fail (printf "%s.extraVolumeMounts: %s would hide stored mail: choose a path outside /data" $name .mountPath) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Checks against the installed state. `lookup` works in `helm install` and `helm upgrade`, but not in `helm
     template`. */}}
{{- define "facteur.guards.before" -}}
{{- include "facteur.guards.secret" . -}}
{{- $name := include "facteur.storageName" . -}}
{{- /* Volumes outlive a release, and so does the cluster stored on them. */ -}}
{{- $disk := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s" (include "facteur.firstPod" .)) -}}
{{- $began := dig "metadata" "annotations" "facteur/initial-nodes" "" (default dict $disk) -}}
{{- if and $began (ne $began (include "facteur.initialNodes" .)) -}}
{{- fail (printf "storage.initialNodes: the cluster was bootstrapped with %s, which cannot be changed: add --set storage.initialNodes=%s" $began $began) -}}
{{- end -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- include "facteur.guards.mode" (list $ .) -}}
{{- include "facteur.guards.installedSite" (list $ .) -}}
{{- include "facteur.guards.shrinking" (list $ .) -}}
{{- include "facteur.guards.stopping" $ -}}
{{- else -}}
{{- include "facteur.guards.leftovers" . -}}
{{- end -}}
{{- end -}}

{{/* Arguments: root context, installed StatefulSet. */}}
{{- define "facteur.guards.mode" -}}
{{- $values := (index . 0).Values -}}
{{- $wasCluster := false -}}
{{- range (first (index . 1).spec.template.spec.containers).ports -}}
{{- if eq .name "rpc" }}{{ $wasCluster = true }}{{ end -}}
{{- end -}}
{{- if and $wasCluster (not $values.tls.clusterSecret) -}}
{{- fail "tls.clusterSecret: required, because the release is already a cluster: add --set tls.clusterSecret=NAME, or --reuse-values" -}}
{{- end -}}
{{- if and (not $wasCluster) (gt (int $values.storage.replicas) 1) -}}
{{- fail "storage.replicas: a standalone server must become a one-node cluster before other nodes can join: upgrade with tls.clusterSecret and storage.replicas=1 first" -}}
{{- end -}}
{{- end -}}

{{/* Arguments: root context, installed StatefulSet. */}}
{{- define "facteur.guards.shrinking" -}}
{{- $root := index . 0 -}}
{{- $before := index . 1 -}}
{{- $out := list -}}
{{- range $root.Values.storage.decommissioned }}{{ $out = append $out (int .) }}{{ end -}}
{{- $lastBefore := add (include "facteur.firstNodeId" $root) $before.spec.replicas -1 | int -}}
{{- range $id := untilStep $lastBefore (include "facteur.lastNodeId" $root | int) -1 -}}
{{- if not (has $id $out) -}}
{{- fail (printf "storage.replicas: node-%d would be stopped while it may hold replicas: run `kubectl exec -n %s %s -- facteur node decommission node-%d --reuse-name`; when that succeeds, or reports \"no such node\" because the pod never joined, add --set 'storage.decommissioned={%s}'" $id $root.Release.Namespace (include "facteur.firstPod" $root) $id (append $out $id | join ",")) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* Stopping a ready node while another is down may cost a quorum. Without a quorum no pod is ready, so recovery is never
     refused. Listing every node is a deliberate outage. */}}
{{- define "facteur.guards.stopping" -}}
{{- $stopped := list -}}
{{- range .Values.storage.stopped }}{{ $stopped = append $stopped (int .) }}{{ end -}}
{{- $all := untilStep (include "facteur.firstNodeId" . | int) (include "facteur.lastNodeId" . | add1 | int) 1 -}}
{{- if and $stopped (lt (len (uniq $stopped)) (len $all)) -}}
{{- /* A pod that is already listed stays ready until its kubelet updates the file. */ -}}
{{- $listed := lookup "v1" "ConfigMap" .Release.Namespace (include "facteur.stoppedName" .) | dig "data" "nodes" "" | splitList "," -}}
{{- $stopping := 0 -}}
{{- $down := list -}}
{{- range $id := $all -}}
{{- $pod := lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" (include "facteur.storageName" $) $id) -}}
{{- $serves := false -}}
{{- range dig "status" "conditions" list $pod -}}
{{- if and (eq .type "Ready") (eq .status "True") }}{{ $serves = true }}{{ end -}}
{{- end -}}
{{- if or (not $serves) (has (toString $id) $listed) (dig "metadata" "deletionTimestamp" "" $pod) -}}
{{- $down = append $down $id -}}
{{- else if has $id $stopped -}}
{{- $down = append $down $id -}}
{{- $stopping = $id -}}
{{- end -}}
{{- end -}}
{{- if and $stopping (gt (len $down) 1) -}}
{{- fail (printf "storage.stopped: stopping node-%d may cost a quorum, because node-%s would be down too: stop one node at a time while all other pods are ready, or stop all mail service with --set 'storage.stopped={%s}'" $stopping (without $down $stopping | join " and node-") (join "," $all)) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* A cluster that is reinstalled on its old volumes needs all of its nodes. */}}
{{- define "facteur.guards.leftovers" -}}
{{- $next := include "facteur.lastNodeId" . | add1 | int -}}
{{- $disk := printf "data-%s-%d" (include "facteur.storageName" .) $next -}}
{{- if lookup "v1" "PersistentVolumeClaim" .Release.Namespace $disk -}}
{{- fail (printf "storage.replicas: the volume of node-%d remains from an earlier installation: use the values of that installation, or delete the volume if its mail is no longer needed: `kubectl delete pvc -n %s %s`" $next .Release.Namespace $disk) -}}
{{- end -}}
{{- end -}}

{{/* Every namespace has this ConfigMap, so its absence means that `lookup` is unavailable. */}}
{{- define "facteur.canLookUp" -}}
{{- if lookup "v1" "ConfigMap" .Release.Namespace "kube-root-ca.crt" }}true{{ end -}}
{{- end -}}

{{/* Pods would wait silently for a missing Secret. A parent chart may create the Secret itself. */}}
{{- define "facteur.guards.secret" -}}
{{- $name := .Values.tls.clusterSecret -}}
{{- if and $name .Chart.IsRoot (include "facteur.canLookUp" .) -}}
{{- with lookup "v1" "Secret" .Release.Namespace $name -}}
{{- include "facteur.guards.nodeCertificates" (list $ .) -}}
{{- else -}}
{{- fail (printf "tls.clusterSecret: Secret %s not found in namespace %s: run %s" $name .Release.Namespace (include "facteur.makeSecret" (list . $name))) -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* By default, the Secret has only the certificates of nodes 1 to 9. Arguments: root context, installed Secret. */}}
{{- define "facteur.guards.nodeCertificates" -}}
{{- $root := index . 0 -}}
{{- $files := (index . 1).data | default dict -}}
{{- if not $root.Values.tls.clusterIssuer.name -}}
{{- range include "facteur.nodeIds" (list $root $root.Values.storage.replicas) | fromJsonArray -}}
{{- if not (hasKey $files (printf "storage-node-%s.pem" .)) -}}
{{- fail (printf "tls.clusterSecret: Secret %s has no certificate for node-%s: run %s" $root.Values.tls.clusterSecret . (include "facteur.extendSecret" $root)) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
