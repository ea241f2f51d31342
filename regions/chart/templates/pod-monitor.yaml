{{- if .Values.podMonitor.enabled }}
{{- $secret := quote .Values.podMonitor.tlsSecret }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: meridian
  labels: {{ toJson .Values.podMonitor.labels }}
spec:
  # The alerts look for the job "meridian".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: { app.kubernetes.io/name: meridian }
  podMetricsEndpoints:
    - port: metrics
      scheme: https
      tlsConfig:
        # Certificates lack the addresses of pods, but all have this name.
        serverName: localhost
        ca: { secret: { name: {{ $secret }}, key: ca.crt } }
        cert: { secret: { name: {{ $secret }}, key: tls.crt } }
        keySecret: { name: {{ $secret }}, key: tls.key }
{{- end }}
