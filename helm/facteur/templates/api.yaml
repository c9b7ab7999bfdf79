{{- if include "facteur.hasApi" . }}
{{- /* The defaults are absent after `helm upgrade --reuse-values` from an older chart. */}}
{{- $service := .Values.api.service | default dict }}
{{- $type := $service.type | default "ClusterIP" }}
{{- $peers := dig "apiFrom" (list (dict "podSelector" dict)) .Values.networkPolicy }}
# REST API, which the storage nodes serve.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "facteur.fullname" . }}-api
  labels:
    {{- include "facteur.labels" . | nindent 4 }}
  {{- with $service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $type }}
  {{- if ne $type "ClusterIP" }}
  # The NetworkPolicy, the login throttle and the audit log need the client's address.
  externalTrafficPolicy: Local
  {{- end }}
  {{- if eq $type "LoadBalancer" }}
  {{- with $service.loadBalancerClass }}
  loadBalancerClass: {{ . }}
  {{- end }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges:
    {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  ipFamilyPolicy: PreferDualStack
  selector:
    {{- include "facteur.selector" . | nindent 4 }}
    app.kubernetes.io/component: storage
  ports:
    - name: api
      port: 8443
      targetPort: api
      appProtocol: https
{{- /* A rule with an empty `from` would admit everyone. */}}
{{- if and .Values.networkPolicy.enabled $peers }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "facteur.fullname" . }}-api
  labels:
    {{- include "facteur.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "facteur.selector" . | nindent 6 }}
      app.kubernetes.io/component: storage
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: api
          protocol: TCP
      from:
        {{- toYaml $peers | nindent 8 }}
{{- end }}
{{- end }}
