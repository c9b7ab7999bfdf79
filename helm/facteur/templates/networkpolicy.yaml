{{- if .Values.networkPolicy.enabled }}
{{- $settings := .Values.settings }}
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
          protocol: TCP
        - port: imaps
          protocol: TCP
        {{- if .Values.service.pop3 }}
        - port: pop3
          protocol: TCP
        - port: pop3s
          protocol: TCP
        {{- end }}
        {{- if .Values.service.managesieve }}
        - port: managesieve
          protocol: TCP
        {{- end }}
        {{- if .Values.service.autoconfig }}
        - port: autoconfig
          protocol: TCP
        {{- end }}
        {{- if eq (include "facteur.jmapScheme" .) "https" }}
        - port: jmap
          protocol: TCP
        {{- end }}
    {{- with .Values.networkPolicy.lmtpFrom }}
    - ports:
        - port: lmtp
          protocol: TCP
        {{- if $.Values.service.mta }}
        - port: lookup
          protocol: TCP
        - port: sasl
          protocol: TCP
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
          protocol: TCP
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
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              {{- toYaml $storage | nindent 14 }}
    {{- with and .Values.tls.clusterSecret .Values.networkPolicy.peers }}
    - ports:
        {{- range include "facteur.peerPorts" $ | fromJsonArray }}
        - port: {{ . }}
          protocol: TCP
        {{- end }}
      to:
        {{- toYaml . | nindent 8 }}
    {{- end }}
    {{- with dig "telemetry" "otlp_endpoint" "" $settings }}
    - ports:
        - port: {{ include "facteur.port" . }}
          protocol: TCP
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
          protocol: TCP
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
          protocol: TCP
    {{- else }}
    {{- if eq $credentials "web-identity" }}
    - ports:
        - port: 443
          protocol: TCP
    {{- else }}
    - ports:
        - port: 80
          protocol: TCP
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
{{- with $settings.passthrough }}
{{- if or .servers .default_backends }}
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
          protocol: TCP
        - port: {{ int (default 995 .pop3_port) }}
          protocol: TCP
        - port: {{ int (default 4190 .managesieve_port) }}
          protocol: TCP
        - port: {{ int (default 24 .mail_port) }}
          protocol: TCP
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
          protocol: TCP
      from:
        - podSelector:
            matchLabels:
              {{- toYaml $release | nindent 14 }}
        {{- with .Values.networkPolicy.peers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
{{- end }}
{{- end }}
