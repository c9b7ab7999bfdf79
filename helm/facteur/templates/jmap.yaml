{{- if eq (include "facteur.jmapScheme" .) "http" }}
{{- $name := printf "%s-jmap" (include "facteur.fullname" .) }}
{{- $ingress := .Values.jmap.ingress }}
# JMAP over plain HTTP, for the Ingress controller only.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels:
    {{- include "facteur.labels" . | nindent 4 }}
spec:
  ipFamilyPolicy: PreferDualStack
  selector:
    {{- include "facteur.selector" . | nindent 4 }}
    app.kubernetes.io/component: {{ include "facteur.frontComponent" . }}
  ports:
    - name: jmap-http
      port: 80
      targetPort: jmap-http
      appProtocol: http
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $name }}
  labels:
    {{- include "facteur.labels" . | nindent 4 }}
  {{- with $ingress.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  tls:
    - hosts:
        - {{ quote $ingress.host }}
      {{- with $ingress.tlsSecret }}
      secretName: {{ quote . }}
      {{- end }}
  rules:
    - host: {{ quote $ingress.host }}
      http:
        paths:
          {{- /* Some versions of ingress-nginx reject a dot in a path of type Exact or Prefix. */}}
          {{- range $path, $type := dict "/.well-known/jmap" "ImplementationSpecific" "/jmap" "Prefix" }}
          - path: {{ $path }}
            pathType: {{ $type }}
            backend:
              service:
                name: {{ $name }}
                port:
                  name: jmap-http
          {{- end }}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels:
    {{- include "facteur.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "facteur.selector" . | nindent 6 }}
      app.kubernetes.io/component: {{ include "facteur.frontComponent" . }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: jmap-http
          protocol: TCP
      from:
        {{- toYaml .Values.networkPolicy.jmapFrom | nindent 8 }}
{{- end }}
{{- end }}
