{{- /* Each Secret has a CA of its own, so that the certificate for clients gives no access to the nodes. No CA's key is kept. */}}
{{- $gateway := include "sluice.gateway" . }}
{{- $service := printf "%s.%s" $gateway .Release.Namespace }}
{{- $fabric := dict "secret" (include "sluice.ownFabricSecret" .) "names" (list (include "sluice.core" .)) "addresses" list }}
{{- /* kubectl port-forward reaches the gateways through loopback. */}}
{{- $names := list $gateway $service (printf "%s.svc" $service) (printf "%s.svc.cluster.local" $service) "localhost" }}
{{- $server := dict "secret" (include "sluice.ownServerSecret" .) "names" $names "addresses" (list "127.0.0.1" "::1") }}
{{- $days := 3650 }}
{{- range list $fabric $server }}
{{- if .secret }}
{{- $data := (lookup "v1" "Secret" $.Release.Namespace .secret).data }}
{{- if not $data }}
{{- $ca := genCAWithKey (printf "%s CA" .secret) $days (genPrivateKey "ecdsa") }}
{{- $own := genSignedCertWithKey (first .names) .addresses .names $days $ca (genPrivateKey "ecdsa") }}
{{- $data = dict "ca.crt" (b64enc $ca.Cert) "tls.crt" (b64enc $own.Cert) "tls.key" (b64enc $own.Key) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ .secret }}
  labels:
    {{- include "sluice.labels" $ | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
type: kubernetes.io/tls
data:
  {{- toYaml $data | nindent 2 }}
{{- end }}
{{- end }}
