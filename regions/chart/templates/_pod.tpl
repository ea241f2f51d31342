{{/* Takes the name of a component. */}}
{{- define "meridian.labels" -}}
{ app.kubernetes.io/name: meridian, app.kubernetes.io/component: {{ quote . }} }
{{- end }}

{{/* What the specs of all pods have. */}}
{{- define "meridian.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
# Otherwise each name of another region is first tried with all search domains.
dnsConfig: { options: [{ name: ndots, value: '3' }] }
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
priorityClassName: {{ quote .Values.priorityClassName }}
{{- end }}

{{/* Takes the root, the name of a container, and its program. */}}
{{- define "meridian.container" -}}
{{- $root := first . }}
{{- $image := $root.Values.image }}
{{- $repository := required "set image.repository to where you have pushed the image of \"meridian bundle\"" $image.repository -}}
name: {{ index . 1 }}
image: {{ printf "%s:%s" $repository ($image.tag | default $root.Chart.AppVersion) | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
command: [/usr/lib/meridian/libexec/node, /usr/lib/meridian/program/dist/{{ last . }}.mjs]
resources: {{ index $root.Values.resources (index . 1) | toJson }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/* Takes the root, and the tiers whose CAs the volume has. Only a rotation has further roots, so keys may be missing. */}}
{{- define "meridian.authorities" -}}
{{- $values := (first .).Values -}}
name: authorities
secret:
  secretName: {{ quote $values.caSecret }}
  optional: true
  defaultMode: 288 # 0440
  items:
    {{- range list "root" "next-root" "previous-root" }}
    - { key: {{ . }}.crt, path: {{ . }}.crt }
    {{- end }}
    {{- range $tier := rest . }}
    {{- range list "crt" "key" }}
    - { key: {{ $values.region }}-{{ $tier }}.{{ . }}, path: authorities/{{ $values.region }}-{{ $tier }}.{{ . }} }
    {{- end }}
    {{- end }}
{{- end }}
