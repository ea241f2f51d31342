apiVersion: v2
name: meridian
description: One region of Meridian, a control plane for geo-sharded PostgreSQL.
version: 0.9.0
appVersion: 0.9.0
# For sidecar containers, and a pause before a stop without a shell.
kubeVersion: '>=1.30.0-0'
