{{/* Certificate volumes. They are mounted as directories, which kubelet updates in running pods; Facteur reloads
     them every minute. Certificates of future storage nodes are optional, so scaling up restarts no pod. */}}

{{/* Name of the Secret with the client-facing certificate; empty if the cluster CA issues it. */}}
{{- define "facteur.mailSecret" -}}
{{- if .Values.tls.mailSecret -}}
{{ .Values.tls.mailSecret }}
{{- else if or .Values.tls.mailIssuer.name .Values.tls.clusterIssuer.name -}}
{{ include "facteur.fullname" . }}-mail-tls
{{- end -}}
{{- end -}}

{{/* Name of the proxies in the files that `facteur pki secret` generates. */}}
{{- define "facteur.proxyName" -}}
proxy
{{- end -}}

{{/* Projects a certificate and key from a cert-manager Secret. Arguments: Secret name, file name stem. */}}
{{- define "facteur.issuedPair" -}}
- secret:
    name: {{ index . 0 }}
    optional: true
    items:
      - key: tls.crt
        path: {{ index . 1 }}.pem
      - key: tls.key
        path: {{ index . 1 }}.key
{{- end -}}

{{/* Projects the CAs that pods trust under cert-manager. Arguments: root context, the Secret to use without a bundle. */}}
{{- define "facteur.trustedAuthorities" -}}
{{- $bundle := (index . 0).Values.tls.trustBundle | default dict -}}
{{- if $bundle.configMap -}}
- configMap:
    name: {{ $bundle.configMap }}
    items:
      - key: {{ $bundle.key | default "ca.crt" }}
        path: ca.pem
{{- else -}}
- secret:
    name: {{ index . 1 }}
    items:
      - key: ca.crt
        path: ca.pem
{{- end -}}
{{- end -}}

{{- define "facteur.storageCertificates" -}}
{{- $secret := .Values.tls.clusterSecret -}}
{{- $fullname := include "facteur.fullname" . -}}
{{- $ids := include "facteur.nodeIds" (list . .Values.tls.storageNodes) | fromJsonArray -}}
{{- if .Values.tls.clusterIssuer.name -}}
- secret:
    name: {{ $secret }}
    items:
      - key: cluster.secret
        path: cluster.secret
{{ include "facteur.trustedAuthorities" (list . (printf "%s-node-%s-tls" $fullname (first $ids))) }}
{{- range $id := $ids }}
{{ include "facteur.issuedPair" (list (printf "%s-node-%s-tls" $fullname $id) (printf "storage-node-%s" $id)) }}
{{- end }}
{{- else -}}
- secret:
    name: {{ $secret }}
    items:
      - key: ca.pem
        path: ca.pem
      - key: cluster.secret
        path: cluster.secret
      {{- if and (include "facteur.hasApi" .) (not (include "facteur.mailSecret" .)) }}
      - key: server.pem
        path: server.pem
      - key: server.key
        path: server.key
      {{- end }}
- secret:
    name: {{ $secret }}
    optional: true
    items:
    {{- range $id := $ids }}
      {{- range $extension := list "pem" "key" }}
      - key: storage-node-{{ $id }}.{{ $extension }}
        path: storage-node-{{ $id }}.{{ $extension }}
      {{- end }}
    {{- end }}
{{- end }}
{{- end -}}

{{/* Proxies get neither storage node keys nor the secret that signs session tokens. */}}
{{- define "facteur.proxyCertificates" -}}
{{- $host := include "facteur.hostName" . | lower -}}
{{- if .Values.tls.clusterIssuer.name -}}
{{- $fullname := include "facteur.fullname" . -}}
{{ include "facteur.trustedAuthorities" (list . (printf "%s-proxy-tls" $fullname)) }}
{{- range $role := list "proxy" "lmtp" }}
{{ include "facteur.issuedPair" (list (printf "%s-%s-tls" $fullname $role) (printf "%s-%s" $role $host)) }}
{{- end }}
{{- else -}}
- secret:
    name: {{ .Values.tls.clusterSecret }}
    items:
      - key: ca.pem
        path: ca.pem
      {{- range $role := list "proxy" "lmtp" }}
      {{- range $extension := list "pem" "key" }}
      - key: {{ $role }}-{{ include "facteur.proxyName" $ }}.{{ $extension }}
        path: {{ $role }}-{{ $host }}.{{ $extension }}
      {{- end }}
      {{- end }}
      {{- if not (include "facteur.mailSecret" .) }}
      - key: server.pem
        path: server.pem
      - key: server.key
        path: server.key
      {{- end }}
{{- end }}
{{- end -}}
