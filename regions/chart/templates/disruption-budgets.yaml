{{- range $name, $set := include "meridian.sets" . | fromYaml }}
{{- /* A budget for the only voter would block every drain. */}}
{{- if gt (int $set.replicas) 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: meridian-{{ $name }}
  labels: {{ include "meridian.labels" $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "meridian.labels" $name }}
{{- end }}
{{- end }}
