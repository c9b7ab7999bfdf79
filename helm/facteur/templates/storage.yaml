{{- include "facteur.guards" . }}
{{- $cluster := .Values.tls.clusterSecret }}
{{- $part := empty $cluster | ternary "single" "storage" }}
{{- $settings := deepCopy .Values.settings }}
{{- $settings = mustMergeOverwrite (include (printf "facteur.defaults.%s" $part) . | fromYaml) $settings }}
{{- range list "all" (empty $cluster | ternary "front" "cluster") $part "api" }}
{{- $settings = mustMergeOverwrite $settings (include (printf "facteur.settings.%s" .) $ | fromYaml) }}
{{- end }}
{{- $name := include "facteur.storageName" . }}
{{- $firstId := include "facteur.firstNodeId" . }}
{{- $claims := dict }}
{{- range $volume := list "backup" "offload" "salvage" }}
{{- with get $.Values.storage (printf "%sClaim" $volume) }}{{ $_ := set $claims $volume . }}{{ end }}
{{- end }}
{{- /* A rolling update would replace a running pod while another is stopped, and mount the salvage claim in all. */}}
{{- $strategy := or .Values.storage.stopped .Values.storage.salvageClaim | empty | ternary .Values.storage.updateStrategy "OnDelete" }}
{{- $mountsMailSecret := and (include "facteur.mailSecret" .) (or (not $cluster) (include "facteur.hasApi" .)) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels:
    {{- include "facteur.labels" . | nindent 4 }}
    app.kubernetes.io/component: storage
spec:
  replicas: {{ .Values.storage.replicas }}
  serviceName: {{ include "facteur.nodesService" . }}
  # After a full restart, no pod becomes ready until a quorum is running.
  podManagementPolicy: Parallel
  # Pod ordinals are node IDs, which start at {{ $firstId }}.
  ordinals:
    start: {{ $firstId }}
  {{- with ternary 0 .Values.storage.minReadySeconds (eq (int .Values.storage.replicas) 1) }}
  minReadySeconds: {{ . }}
  {{- end }}
  updateStrategy:
    type: {{ $strategy }}
    {{- if eq $strategy "RollingUpdate" }}
    rollingUpdate:
      partition: {{ .Values.storage.partition }}
    {{- end }}
  persistentVolumeClaimRetentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
  selector:
    matchLabels:
      {{- include "facteur.selector" . | nindent 6 }}
      app.kubernetes.io/component: storage
  template:
    metadata:
      labels:
        {{- include "facteur.selector" . | nindent 8 }}
        app.kubernetes.io/component: storage
        {{- with .Values.storage.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- with .Values.storage.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "facteur.podCommon" (list . .Values.storage) | nindent 6 }}
      {{- with include "facteur.storageServiceAccount" . }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      terminationGracePeriodSeconds: {{ add (mul 2 .Values.storage.shutdownTimeout) 30 }}
      affinity:
        {{- include "facteur.storageAffinity" . | nindent 8 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "facteur.selector" . | nindent 14 }}
              app.kubernetes.io/component: storage
      containers:
        - name: facteur
          {{- include "facteur.image.fields" . | nindent 10 }}
          args: [serve]
          env:
            {{- include "facteur.podIdentity" . | nindent 12 }}
            - name: FACTEUR_CLUSTER__NODE_ID
              valueFrom:
                fieldRef:
                  apiVersion: v1
                  fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
            - name: FACTEUR_STOPPED_NODES_FILE
              value: /etc/facteur/stopped/nodes
            {{- if $cluster }}
            - name: FACTEUR_CLUSTER__ADVERTISE
              value: {{ include "facteur.advertise" . }}
            {{- with (.Values.site).name }}
            - name: FACTEUR_CLUSTER__SITE
              value: {{ quote . }}
            {{- end }}
            # Kubernetes sets this pod label from 1.35 on; on older versions the zone is empty.
            - name: FACTEUR_CLUSTER__ZONE
              valueFrom:
                fieldRef:
                  apiVersion: v1
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
            {{- end }}
            {{- include "facteur.variables" $settings | trim | nindent 12 }}
          {{- with include "facteur.extraEnv" .Values.storage }}
          {{- trimPrefix "\n" . | nindent 10 }}
          {{- end }}
          ports:
            - name: metrics
              containerPort: 9464
            {{- if $cluster }}
            - name: rpc
              containerPort: 7700
            {{- else }}
            {{- include "facteur.frontPorts" . | nindent 12 }}
            {{- end }}
            {{- if include "facteur.hasApi" . }}
            - name: api
              containerPort: 8443
            {{- end }}
          {{- include "facteur.probes" . | nindent 10 }}
          resources:
            {{- toYaml .Values.storage.resources | nindent 12 }}
          securityContext:
            {{- include "facteur.containerSecurity" . | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /data
            - name: stopped-nodes
              mountPath: /etc/facteur/stopped
              readOnly: true
            {{- if $cluster }}
            - name: tls
              mountPath: /etc/facteur/tls
              readOnly: true
            {{- end }}
            {{- if $mountsMailSecret }}
            - name: mail-tls
              mountPath: /etc/facteur/mail
              readOnly: true
            {{- end }}
            {{- with include "facteur.extraMounts" .Values.storage }}
            {{- trim . | nindent 12 }}
            {{- end }}
            {{- if .Values.sieveScripts }}
            - name: sieve
              mountPath: /etc/facteur/sieve
              readOnly: true
            {{- end }}
            {{- range $volume, $_ := $claims }}
            - name: {{ $volume }}
              mountPath: /{{ $volume }}
            {{- end }}
      volumes:
        - name: stopped-nodes
          configMap:
            name: {{ include "facteur.stoppedName" . }}
            # A rollback to an older chart deletes it before the pods are replaced.
            optional: true
        {{- if $cluster }}
        - name: tls
          projected:
            defaultMode: 0440
            sources:
              {{- include "facteur.storageCertificates" . | nindent 14 }}
        {{- end }}
        {{- if $mountsMailSecret }}
        - name: mail-tls
          secret:
            secretName: {{ include "facteur.mailSecret" . }}
            defaultMode: 0440
        {{- end }}
        {{- with include "facteur.extraVolumes" .Values.storage }}
        {{- trim . | nindent 8 }}
        {{- end }}
        {{- if .Values.sieveScripts }}
        {{- include "facteur.sieveVolume" . | nindent 8 }}
        {{- end }}
        {{- range $volume, $claim := $claims }}
        - name: {{ $volume }}
          persistentVolumeClaim:
            claimName: {{ $claim }}
        {{- end }}
  volumeClaimTemplates:
    # The API server adds the type and the volume mode, and Argo CD reports them as a difference unless they are here.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels:
          {{- include "facteur.selector" . | nindent 10 }}
        annotations:
          # Claim templates are immutable, so the API server rejects a changed count, which could bootstrap a second
          # cluster.
          facteur/initial-nodes: {{ include "facteur.initialNodes" . | quote }}
          {{- if ne $firstId "1" }}
          # Likewise a changed first ID, which would replace every node with an empty one.
          facteur/first-node-id: {{ quote $firstId }}
          {{- end }}
      spec:
        accessModes: [ReadWriteOnce]
        volumeMode: Filesystem
        {{- with .Values.storage.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size }}
