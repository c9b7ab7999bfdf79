{{- if .Values.tls.clusterSecret }}
{{- $settings := dict
  "server" (dict "data_dir" "/data/facteur" "host_name" (include "facteur.hostName" .) "roles" (list "proxy"))
  "tls" (dict "ca_dir" "/etc/facteur/tls")
  "cluster" (dict "seeds" (list (printf "%s:7700" (include "facteur.nodesService" .)))) }}
{{- /* Argo CD also runs the hook before the first sync, when cert-manager has issued nothing. */}}
{{- $sources := include "facteur.proxyCertificates" . | fromYamlArray }}
{{- range $sources }}{{ range $source := . }}{{ $_ := set $source "optional" true }}{{ end }}{{ end }}
# Refuses a replica count that would stop a member of the cluster. Unlike the chart's guards, it also runs before a rollback, and in Argo CD.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "facteur.fullname" . }}-scale
  labels:
    {{- include "facteur.labels" . | nindent 4 }}
    app.kubernetes.io/component: scale-check
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  # A Job does not complete while a sidecar runs. The pod therefore opts out of service meshes, and the deadline covers other injectors.
  activeDeadlineSeconds: 600
  template:
    metadata:
      # The network policies let the release's pods reach the storage nodes.
      labels:
        {{- include "facteur.selector" . | nindent 8 }}
        app.kubernetes.io/component: scale-check
        {{- $withoutMesh := dict "sidecar.istio.io/inject" "false" "kuma.io/sidecar-injection" "disabled" }}
        {{- merge $withoutMesh (.Values.proxy.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        linkerd.io/inject: disabled
        consul.hashicorp.com/connect-inject: "false"
    spec:
      restartPolicy: Never
      {{- include "facteur.podCommon" (list . .Values.proxy) | nindent 6 }}
      containers:
        - name: facteur
          {{- include "facteur.image.fields" . | nindent 10 }}
          args: [check-scale, {{ include "facteur.firstNodeId" . | quote }}, {{ include "facteur.lastNodeId" . | quote }}]
          env:
            {{- include "facteur.variables" $settings | trim | nindent 12 }}
          resources:
            requests:
              cpu: 10m
              memory: 32Mi
            limits:
              memory: 256Mi
          securityContext:
            {{- include "facteur.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /data
            - name: tls
              mountPath: /etc/facteur/tls
              readOnly: true
      volumes:
        - name: data
          emptyDir:
            sizeLimit: 16Mi
        - name: tls
          projected:
            defaultMode: 0440
            sources:
              {{- toYaml $sources | nindent 14 }}
{{- end }}
