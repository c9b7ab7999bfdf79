{{- with .Values.storage.serviceAccount }}
{{- if .create }}
# Has no Kubernetes permissions. EKS projects its own token into the pods for the IAM role.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "facteur.storageServiceAccount" $ | quote }}
  labels:
    {{- include "facteur.labels" $ | nindent 4 }}
  {{- with .annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- else if .annotations }}
{{- fail "storage.serviceAccount.annotations: only valid if the chart creates the ServiceAccount: set storage.serviceAccount.create=true" }}
{{- end }}
{{- end }}
