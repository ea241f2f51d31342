apiVersion: batch/v1
kind: Job
metadata:
  name: meridian-gate
  labels: {{ include "meridian.labels" "gate" }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 280
  template:
    metadata:
      labels: {{ include "meridian.labels" "gate" }}
      annotations: {{ merge (dict "meridian/topology" (toYaml .Values.topology)) .Values.podAnnotations | toJson }}
    spec:
      {{- include "meridian.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - {{- include "meridian.container" (list . "gate" "pod-gate") | nindent 10 }}
          args: [{{ quote .Values.region }}, /values/topology{{ if .Values.repair }}, --repair{{ end }}]
          volumeMounts:
            - { name: wanted, mountPath: /values, readOnly: true }
            - { name: installed, mountPath: /etc/meridian/cluster, readOnly: true }
            - { name: authorities, mountPath: /etc/meridian/keeper/certs, readOnly: true }
            - { name: tls, mountPath: /run/meridian }
      volumes:
        - name: wanted
          downwardAPI:
            items:
              - { path: topology, fieldRef: { fieldPath: "metadata.annotations['meridian/topology']" } }
        - { name: installed, configMap: { name: meridian-topology, optional: true } }
        - {{- include "meridian.authorities" (list . "global" "regional") | nindent 10 }}
        - { name: tls, emptyDir: { medium: Memory } }
