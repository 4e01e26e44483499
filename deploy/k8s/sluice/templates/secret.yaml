{{- if not .Values.gateway.tokens.existingSecret }}
{{- $name := include "sluice.tokensSecret" . }}
{{- $present := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- $admin := ternary (index $present "admin-token" | default "" | b64dec) (randAlphaNum 40) (hasKey $present "admin-token") }}
{{- $metrics := index $present "metrics-token" | default "" | b64dec | default (randAlphaNum 40) }}
{{- $tokens := list (dict "token" $admin "role" "admin" "prefix" "" "subject" "admin") }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels:
    {{- include "sluice.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
type: Opaque
stringData:
  admin-token: {{ $admin | quote }}
  {{- if or .Values.gateway.tokens.metrics (include "sluice.scraped" .) }}
  {{- $tokens = append $tokens (dict "token" $metrics "role" "metrics" "subject" "metrics") }}
  metrics-token: {{ $metrics | quote }}
  {{- end }}
  tokens.json: {{ dict "tokens" $tokens | toJson | quote }}
{{- end }}
