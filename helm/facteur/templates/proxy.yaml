{{- if .Values.tls.clusterSecret }}
{{- $settings := deepCopy .Values.settings }}
{{- range list "all" "front" "cluster" "proxy" }}
{{- $settings = mustMergeOverwrite $settings (include (printf "facteur.settings.%s" .) $ | fromYaml) }}
{{- end }}
{{- $name := printf "%s-proxy" (include "facteur.fullname" .) }}
{{- /* With the autoscaler, a revision should name no count: Helm 4 cannot roll back to one that the autoscaler has changed since.
     But removing a count that Helm owns scales to one pod. So the current count stays until the API server reports another owner,
     and the annotation records that it is gone. */}}
{{- $replicas := .Values.proxy.replicas }}
{{- $omitsReplicas := false }}
{{- if .Values.proxy.autoscaling.enabled }}
{{- $installed := lookup "apps/v1" "Deployment" .Release.Namespace $name }}
{{- $replicas = dig "spec" "replicas" 1 $installed }}
{{- $omitsReplicas = or (not $installed) (hasKey (dig "metadata" "annotations" dict $installed) "facteur/autoscaled") }}
{{- range dig "metadata" "managedFields" list $installed }}
{{- if and (eq .operation "Apply") (hasKey (dig "fieldsV1" "f:spec" dict .) "f:strategy") }}
{{- $omitsReplicas = not (hasKey (dig "fieldsV1" "f:spec" dict .) "f:replicas") }}
{{- end }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  labels:
    {{- include "facteur.labels" . | nindent 4 }}
    app.kubernetes.io/component: proxy
  {{- if $omitsReplicas }}
  annotations:
    facteur/autoscaled: "true"
  {{- end }}
spec:
  {{- if not $omitsReplicas }}
  replicas: {{ $replicas }}
  {{- end }}
  strategy:
    rollingUpdate:
      maxUnavailable: 0
      maxSurge: 1
  selector:
    matchLabels:
      {{- include "facteur.selector" . | nindent 6 }}
      app.kubernetes.io/component: proxy
  template:
    metadata:
      labels:
        {{- include "facteur.selector" . | nindent 8 }}
        app.kubernetes.io/component: proxy
        {{- with .Values.proxy.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        # The volume only spools messages in transit, which senders retry, so it need not block node scale-down.
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: data
        {{- with .Values.proxy.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      {{- include "facteur.podCommon" (list . .Values.proxy) | nindent 6 }}
      terminationGracePeriodSeconds: {{ add .Values.proxy.shutdownDelay (mul 2 .Values.proxy.shutdownTimeout) 30 }}
      {{- with .Values.proxy.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
        - maxSkew: 1
          topologyKey: {{ . }}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "facteur.selector" $ | nindent 14 }}
              app.kubernetes.io/component: proxy
        {{- end }}
      containers:
        - name: facteur
          {{- include "facteur.image.fields" . | nindent 10 }}
          args: [serve]
          env:
            {{- include "facteur.podIdentity" . | nindent 12 }}
            {{- include "facteur.variables" $settings | trim | nindent 12 }}
          {{- with include "facteur.extraEnv" .Values.proxy }}
          {{- trimPrefix "\n" . | nindent 10 }}
          {{- end }}
          ports:
            - name: metrics
              containerPort: 9464
            {{- include "facteur.frontPorts" . | nindent 12 }}
          {{- include "facteur.probes" . | nindent 10 }}
          resources:
            {{- toYaml .Values.proxy.resources | nindent 12 }}
          securityContext:
            {{- include "facteur.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /data
            - name: tls
              mountPath: /etc/facteur/tls
              readOnly: true
            {{- if include "facteur.mailSecret" . }}
            - name: mail-tls
              mountPath: /etc/facteur/mail
              readOnly: true
            {{- end }}
            {{- with include "facteur.extraMounts" .Values.proxy }}
            {{- trim . | nindent 12 }}
            {{- end }}
      volumes:
        - name: data
          emptyDir:
            sizeLimit: 5Gi
        - name: tls
          projected:
            defaultMode: 0440
            sources:
              {{- include "facteur.proxyCertificates" . | nindent 14 }}
        {{- if include "facteur.mailSecret" . }}
        - name: mail-tls
          secret:
            secretName: {{ include "facteur.mailSecret" . }}
            defaultMode: 0440
        {{- end }}
        {{- with include "facteur.extraVolumes" .Values.proxy }}
        {{- trim . | nindent 8 }}
        {{- end }}
{{- end }}
