{{- if .Values.networkPolicy.enabled }}
{{- $settings := deepCopy .Values.settings }}
{{- include "facteur.useReleasedNames" $settings }}
{{- $release := include "facteur.selector" . | fromYaml }}
{{- $storage := merge (dict "app.kubernetes.io/component" "storage") $release }}
{{- $front := merge (dict "app.kubernetes.io/component" (include "facteur.frontComponent" .)) $release }}
# Clients may connect from anywhere. Behind a load balancer, the source is either their address or the balancer's.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "facteur.fullname" . }}-mail
  labels:
    {{- include "facteur.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- toYaml $front | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: imap
        - port: imaps
        {{- if .Values.service.pop3 }}
        - port: pop3
        - port: pop3s
        {{- end }}
        {{- if .Values.service.managesieve }}
        - port: managesieve
        {{- end }}
        {{- if .Values.service.autoconfig }}
        - port: autoconfig
        {{- end }}
        {{- if eq (include "facteur.jmapScheme" .) "https" }}
        - port: jmap
        {{- end }}
    {{- with .Values.networkPolicy.lmtpFrom }}
    - ports:
        - port: lmtp
        {{- if $.Values.service.mta }}
        - port: lookup
        - port: sasl
        {{- end }}
      from:
        {{- toYaml . | nindent 8 }}
    {{- end }}
---
# All pods: ingress for metrics, egress to DNS, the storage nodes and the OTLP collector.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "facteur.fullname" . }}
  labels:
    {{- include "facteur.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- toYaml $release | nindent 6 }}
  policyTypes: [Ingress, Egress]
  {{- with .Values.networkPolicy.metricsFrom }}
  ingress:
    - ports:
        - port: metrics
      from:
        {{- toYaml . | nindent 8 }}
  {{- end }}
  egress:
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
    - ports:
        - port: 7700
      to:
        - podSelector:
            matchLabels:
              {{- toYaml $storage | nindent 14 }}
    {{- with and .Values.tls.clusterSecret .Values.networkPolicy.peers }}
    - ports:
        {{- range include "facteur.peerPorts" $ | fromJsonArray }}
        - port: {{ . }}
        {{- end }}
      to:
        {{- toYaml . | nindent 8 }}
    {{- end }}
    {{- with dig "telemetry" "otlp_endpoint" "" $settings }}
    - ports:
        - port: {{ include "facteur.port" . }}
    {{- end }}
    {{- with .Values.networkPolicy.extraEgress }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- $endpoints := include "facteur.storageEndpoints" $settings | fromJson }}
{{- range $name, $addresses := $endpoints }}
{{- $ports := list }}
{{- range $addresses }}{{ $ports = append $ports (include "facteur.port" .) }}{{ end }}
{{- with compact $ports | uniq }}
---
# Storage nodes reach an external service that the settings name.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "facteur.fullname" $ }}-{{ $name }}
  labels:
    {{- include "facteur.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- toYaml $storage | nindent 6 }}
  policyTypes: [Egress]
  egress:
    - ports:
        {{- range . }}
        - port: {{ . }}
        {{- end }}
{{- end }}
{{- end }}
{{- range $section := list "backup" "offload" }}
{{- $credentials := dig $section "s3_credentials" "access-key" $settings }}
{{- if and (hasKey $endpoints $section) (ne $credentials "access-key") }}
---
# Storage nodes reach the one source of S3 credentials that the settings select.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "facteur.fullname" $ }}-{{ $section }}-credentials
  labels:
    {{- include "facteur.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- toYaml $storage | nindent 6 }}
  policyTypes: [Egress]
  egress:
    {{- with dig $section "s3_credentials_endpoint" "" $settings }}
    - ports:
        - port: {{ include "facteur.port" . }}
    {{- else }}
    {{- if eq $credentials "web-identity" }}
    - ports:
        - port: 443
    {{- else }}
    - ports:
        - port: 80
      to:
        {{- if eq $credentials "pod-identity" }}
        - ipBlock:
            cidr: 169.254.170.23/32
        - ipBlock:
            cidr: fd00:ec2::23/128
        {{- else }}
        - ipBlock:
            cidr: 169.254.169.254/32
        {{- end }}
    {{- end }}
    {{- end }}
{{- end }}
{{- end }}
{{- with $settings.forwarding }}
{{- if or .servers .default_homes }}
---
# Passthrough of sessions and deliveries to the backends of accounts that are not yet migrated.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "facteur.fullname" $ }}-forwarding
  labels:
    {{- include "facteur.labels" $ | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- toYaml $front | nindent 6 }}
  policyTypes: [Egress]
  egress:
    - ports:
        - port: {{ int (default 993 .imap_port) }}
        - port: {{ int (default 995 .pop3_port) }}
        - port: {{ int (default 4190 .managesieve_port) }}
        - port: {{ int (default 24 .mail_port) }}
{{- end }}
{{- end }}
{{- if .Values.tls.clusterSecret }}
---
# Cluster RPC: storage nodes accept connections from each other and from the proxies.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "facteur.storageName" . }}
  labels:
    {{- include "facteur.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- toYaml $storage | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: rpc
      from:
        - podSelector:
            matchLabels:
              {{- toYaml $release | nindent 14 }}
        {{- with .Values.networkPolicy.peers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
{{- end }}
