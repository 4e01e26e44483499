{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "sluice.core" .) }}
{{- $mayShrink := or (not $live) (lt (int .Values.core.replicas) (int $live.spec.replicas)) }}
# Asks the cluster whether every member keeps its pod. A rollback replays stored manifests, so it always runs the check.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "sluice.fullname" . }}-members-check
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
    app.kubernetes.io/component: members-check
  annotations:
    helm.sh/hook: {{ ternary "pre-upgrade,pre-rollback" "pre-rollback" $mayShrink }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  template:
    metadata:
      labels:
        {{- include "sluice.selector" (dict "root" . "component" "members-check") | nindent 8 }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      {{- include "sluice.jobPod" . | nindent 6 }}
      containers:
        - name: members-check
          {{- include "sluice.jobContainer" (dict "root" . "script" "check-members.sh") | nindent 10 }}
          env:
            - name: REPLICAS
              value: {{ .Values.core.replicas | quote }}
            - name: ATTEMPTS
              value: "30"
            - name: NEXT_POD
              value: {{ include "sluice.host" (dict "root" . "ordinal" (int .Values.core.replicas)) }}
            - name: SLUICE_GATEWAY_LISTEN
              value: 127.0.0.1:8080
            - name: SLUICE_GATEWAY_NODES
              value: {{ include "sluice.nodes" . | quote }}
          {{- if include "sluice.gatewaysSecret" . }}
            - name: SLUICE_GATEWAY_CORE_TLS_CA
              value: /etc/sluice/fabric-tls/ca.crt
            - name: SLUICE_GATEWAY_CORE_TLS_CERT
              value: /etc/sluice/fabric-tls/tls.crt
            - name: SLUICE_GATEWAY_CORE_TLS_KEY
              value: /etc/sluice/fabric-tls/tls.key
          volumeMounts:
            - name: fabric-tls
              mountPath: /etc/sluice/fabric-tls
              readOnly: true
      volumes:
        - name: fabric-tls
          secret:
            secretName: {{ include "sluice.gatewaysSecret" . }}
            defaultMode: 0440
            optional: true # the upgrade that turns TLS on creates it after this hook
          {{- end }}
