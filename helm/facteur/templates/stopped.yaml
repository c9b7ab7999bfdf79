# Running pods follow this list, so changing it replaces no pod, and works while none is ready.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "facteur.stoppedName" . }}
  labels:
    {{- include "facteur.labels" . | nindent 4 }}
data:
  nodes: {{ include "facteur.words" (.Values.storage.stopped | default list) | quote }}
