{{- $service := include "facteur.fullname" . }}
# `helm test` reads the IMAP greeting and checks the readiness of each storage node. It does not log in or create data.
apiVersion: v1
kind: Pod
metadata:
  name: {{ $service }}-test
  labels:
    # These labels must not match the selectors of the Services and NetworkPolicies.
    app.kubernetes.io/name: {{ .Values.nameOverride | default .Chart.Name }}-test
    app.kubernetes.io/instance: {{ .Release.Name }}
  annotations:
    helm.sh/hook: test
    # The pod is kept for `helm test --logs`.
    helm.sh/hook-delete-policy: before-hook-creation
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    {{- include "facteur.podSecurity" . | nindent 4 }}
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ . }}
    {{- end }}
  {{- end }}
  containers:
    - name: greeting
      image: {{ .Values.tests.image }}
      command: [curl]
      args:
        - --verbose
        - --silent
        - --show-error
        - --fail
        - --fail-early
        - --max-time
        - "20"
        - --retry
        - "5"
        - --retry-connrefused
        # The certificate is issued for the public host name.
        - --insecure
        - --request
        - NOOP
        - imaps://{{ $service }}:993
        {{- range $id := include "facteur.nodeIds" (list . .Values.storage.replicas) | fromJsonArray }}
        - --next
        - --silent
        - --show-error
        - --fail
        - --max-time
        - "20"
        - http://{{ include "facteur.storageName" $ }}-{{ $id }}.{{ include "facteur.nodesService" $ }}:9464/readyz
        {{- end }}
      resources:
        requests:
          cpu: 10m
          memory: 32Mi
        limits:
          memory: 64Mi
      securityContext:
        {{- include "facteur.containerSecurity" . | nindent 8 }}
