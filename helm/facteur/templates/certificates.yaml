{{- $fullname := include "facteur.fullname" . }}
{{- with .Values.tls.clusterIssuer }}
{{- if .name }}
{{- $identities := dict "proxy" "facteur://proxy/proxy" "lmtp" "facteur://lmtp/proxy" }}
{{- range $id := include "facteur.nodeIds" (list $ $.Values.storage.replicas) | fromJsonArray }}
{{- $_ := set $identities (printf "node-%s" $id) (printf "facteur://storage/node-%s" $id) }}
{{- end }}
{{- range $name, $identity := $identities }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $fullname }}-{{ $name }}
  labels:
    {{- include "facteur.labels" $ | nindent 4 }}
spec:
  secretName: {{ $fullname }}-{{ $name }}-tls
  # The URI carries the role and name used for authorisation. Peers do not verify host names.
  uris:
    - {{ $identity }}
  usages: [digital signature, server auth, client auth]
  privateKey:
    algorithm: ECDSA
    encoding: PKCS8
    rotationPolicy: Always
  issuerRef:
    {{- toYaml $.Values.tls.clusterIssuer | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}
{{- if and (not .Values.tls.mailSecret) (include "facteur.mailSecret" .) }}
---
# Client-facing certificate.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $fullname }}-mail
  labels:
    {{- include "facteur.labels" . | nindent 4 }}
spec:
  secretName: {{ include "facteur.mailSecret" . }}
  dnsNames:
    - {{ include "facteur.hostName" . }}
    {{- with and (include "facteur.hasApi" .) (.Values.api).hostName }}
    - {{ . }}
    {{- end }}
  privateKey:
    algorithm: ECDSA
    encoding: PKCS8
    rotationPolicy: Always
  issuerRef:
    {{- toYaml (ternary .Values.tls.mailIssuer .Values.tls.clusterIssuer (ne .Values.tls.mailIssuer.name "")) | nindent 4 }}
{{- end }}
