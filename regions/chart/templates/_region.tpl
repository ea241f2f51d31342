{{/* This release's region, as the topology has it. */}}
{{- define "meridian.region" -}}
{{- $own := dict }}
{{- $ids := list }}
{{- range .Values.topology.regions }}
  {{- if and .kubernetes (not .removed) }}
    {{- $ids = append $ids .id }}
    {{- if eq .id $.Values.region }}{{ $own = . }}{{ end }}
  {{- end }}
{{- end }}
{{- if not $own }}
  {{- fail (printf "add --set region=ID, with a region that has the key \"kubernetes\": %s" (join ", " $ids)) }}
{{- end }}
{{- toYaml $own }}
{{- end }}

{{/*
Its StatefulSets: their containers with the role of each, and their ports by who may call them.
The pods render their configuration themselves. A test compares this table with what they render.
*/}}
{{- define "meridian.sets" -}}
{{- $region := include "meridian.region" . | fromYaml }}
{{- $base := .Values.topology.basePort | default 24000 | int }}
{{- if or $region.witness (dig "voter" true $region) }}
voter:
  replicas: 1
  containers: { voter: etcd-global }
  ports:
    regions: { clients: {{ $base }}, peers: {{ add $base 1 }} }
{{- end }}
{{- if not $region.witness }}
etcd:
  replicas: 3
  containers: { etcd: etcd }
  ports:
    own: { clients: {{ add $base 10 }}, peers: {{ add $base 11 }} }
server:
  replicas: 2
  containers: { server: server, nats: nats }
  ports:
    regions: { api: {{ add $base 20 }}, console: {{ add $base 3020 }}, nats-gateway: {{ add $base 3 }} }
    own: { nats: {{ add $base 2 }}, nats-routes: {{ add $base 5 }} }
    monitoring: { metrics: {{ add $base 28 }} }
{{- range $index, $database := $region.postgres }}
{{ .pool }}-agent:
  replicas: 2
  pool: {{ quote .pool }}
  containers: { agent: postgres-agent }
  ports:
    regions: { api: {{ add $base 36 $index }} }
    monitoring: { metrics: {{ add $base 3036 $index }} }
{{ .pool }}-proxy:
  replicas: {{ $region.kubernetes.proxies | default 2 }}
  pool: {{ quote .pool }}
  containers: { proxy: postgres-proxy }
  ports:
    applications: { postgres: {{ add $base 6 $index }} }
    monitoring: { metrics: {{ add $base 3006 $index }} }
{{- end }}
{{- end }}
{{- end }}

{{/* Takes the root and a set. Changes with what its processes read only at their start. Other regions are not in it. */}}
{{- define "meridian.checksum" -}}
{{- $topology := (first .).Values.topology }}
{{- $set := last . }}
{{- $region := include "meridian.region" (first .) | fromYaml }}
{{- $read := list (omit $topology "regions" "etcd" "tls") (omit $region "kubernetes" "postgres" "voter" "joins") }}
{{- range $region.postgres }}{{ if eq .pool ($set.pool | default "") }}{{ $read = append $read . }}{{ end }}{{ end }}
{{- if $set.containers.voter }}{{ $read = dig "etcd" "global" dict $topology }}{{ end }}
{{- if $set.containers.etcd }}{{ $read = dig "etcd" "regional" dict $topology }}{{ end }}
{{- toJson $read | sha256sum }}
{{- end }}
