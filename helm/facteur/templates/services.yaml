{{- $front := include "facteur.frontComponent" . -}}
# Client Service.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "facteur.fullname" . }}
  labels:
    {{- include "facteur.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  {{- if ne .Values.service.type "ClusterIP" }}
  externalTrafficPolicy: {{ .Values.service.externalTrafficPolicy }}
  {{- end }}
  {{- if eq .Values.service.type "LoadBalancer" }}
  {{- with .Values.service.loadBalancerClass }}
  loadBalancerClass: {{ . }}
  {{- end }}
  {{- with .Values.service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  ipFamilyPolicy: PreferDualStack
  selector:
    {{- include "facteur.selector" . | nindent 4 }}
    app.kubernetes.io/component: {{ $front }}
  ports:
    # These are server-first protocols: a service mesh that sniffs the protocol would wait for the client.
    - name: imap
      port: 143
      targetPort: imap
      appProtocol: tcp
    - name: imaps
      port: 993
      targetPort: imaps
      appProtocol: tcp
    {{- if .Values.service.pop3 }}
    - name: pop3
      port: 110
      targetPort: pop3
      appProtocol: tcp
    - name: pop3s
      port: 995
      targetPort: pop3s
      appProtocol: tcp
    {{- end }}
    {{- if .Values.service.managesieve }}
    - name: managesieve
      port: 4190
      targetPort: managesieve
      appProtocol: tcp
    {{- end }}
    {{- if .Values.service.autoconfig }}
    - name: autoconfig
      port: 443
      targetPort: autoconfig
      appProtocol: tcp
    {{- end }}
    {{- if eq (include "facteur.jmapScheme" .) "https" }}
    - name: jmap
      port: {{ include "facteur.jmapPort" . }}
      targetPort: jmap
      appProtocol: tcp
    {{- end }}
---
# MTA Service. LMTP is unauthenticated, so it is never exposed outside the cluster.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "facteur.fullname" . }}-lmtp
  labels:
    {{- include "facteur.labels" . | nindent 4 }}
spec:
  ipFamilyPolicy: PreferDualStack
  selector:
    {{- include "facteur.selector" . | nindent 4 }}
    app.kubernetes.io/component: {{ $front }}
  ports:
    - name: lmtp
      port: 24
      targetPort: lmtp
      appProtocol: tcp
    {{- if .Values.service.mta }}
    - name: lookup
      port: 7724
      targetPort: lookup
      appProtocol: tcp
    - name: sasl
      port: 7725
      targetPort: sasl
      appProtocol: tcp
    {{- end }}
---
# Headless Service with a DNS name for each storage node. Nodes must discover each other before any is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "facteur.nodesService" . }}
  labels:
    {{- include "facteur.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  ipFamilyPolicy: PreferDualStack
  selector:
    {{- include "facteur.selector" . | nindent 4 }}
    app.kubernetes.io/component: storage
  ports:
    - name: rpc
      port: 7700
      appProtocol: tcp
---
# Metrics of every pod.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "facteur.fullname" . }}-metrics
  labels:
    {{- include "facteur.labels" . | nindent 4 }}
    app.kubernetes.io/component: metrics
spec:
  clusterIP: None
  # With two families, Prometheus would scrape each pod at both of its addresses.
  ipFamilyPolicy: SingleStack
  selector:
    {{- include "facteur.selector" . | nindent 4 }}
  ports:
    - name: metrics
      port: 9464
      targetPort: metrics
      appProtocol: http
