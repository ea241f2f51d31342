{{- /* Takes the values of a kind of Service, and its name for callers outside. */}}
{{- define "meridian.exposed" -}}
{{- $named := eq (first .).type "LoadBalancer" | ternary (dict "external-dns.alpha.kubernetes.io/hostname" (last .)) dict }}
{{- merge $named (first .).annotations | toJson }}
{{- end }}

{{- $domain := (include "meridian.region" . | fromYaml).kubernetes.domain }}
{{- $services := .Values.services }}
{{- range $name, $set := include "meridian.sets" . | fromYaml }}
{{- $labels := include "meridian.labels" $name }}
{{- range until (int $set.replicas) }}
{{- $pod := printf "meridian-%s-%d" $name . }}
{{- $ports := dict "probes" 8086 }}
{{- range omit $set.ports "monitoring" }}{{ $ports = merge $ports . }}{{ end }}
{{- $all := dict $pod $ports }}
{{- /* A load balancer gets only the ports for other regions. */}}
{{- if and $set.ports.regions (eq $services.regions.type "LoadBalancer") }}
{{- $all = set $all (print $pod "-outside") $set.ports.regions }}
{{- end }}
{{- range $service, $offered := $all }}
{{- $isExposed := and $set.ports.regions (or (ne $service $pod) (eq (len $all) 1)) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $service }}
  labels: {{ $labels }}
  {{- if $isExposed }}
  annotations: {{ include "meridian.exposed" (list $services.regions (print $pod "." $domain)) }}
  {{- end }}
spec:
  type: {{ if $isExposed }}{{ $services.regions.type }}{{ else }}ClusterIP{{ end }}
  # Pods must find each other to become ready.
  publishNotReadyAddresses: true
  selector: { statefulset.kubernetes.io/pod-name: {{ $pod }} }
  ports:
    {{- range $purpose, $port := $offered }}
    - { name: {{ $purpose }}, port: {{ $port }} }
    {{- end }}
{{- end }}
{{- end }}
{{- with $set.ports.applications }}
---
apiVersion: v1
kind: Service
metadata:
  name: meridian-{{ $name }}
  labels: {{ $labels }}
  annotations: {{ include "meridian.exposed" (list $services.applications (print "meridian-" $name "." $domain)) }}
spec:
  type: {{ $services.applications.type }}
  selector: {{ $labels }}
  ports:
    - { name: postgres, port: 5432, targetPort: {{ .postgres }} }
{{- end }}
{{- end }}
