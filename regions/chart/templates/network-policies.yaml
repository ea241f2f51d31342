{{- if .Values.networkPolicy.enabled }}
{{- range $name, $set := include "meridian.sets" . | fromYaml }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: meridian-{{ $name }}
  labels: {{ include "meridian.labels" $name }}
spec:
  podSelector:
    matchLabels: {{ include "meridian.labels" $name }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector: { matchLabels: { app.kubernetes.io/name: meridian } }
    {{- range $callers, $ports := omit $set.ports "own" }}
    - ports:
        {{- range $ports }}
        - port: {{ . }}
        {{- end }}
      {{- with index $.Values.networkPolicy $callers }}
      from: {{ toJson . }}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}
