{{- /* Validates values that the schema cannot check or explain. Each error says how to fix the value. Renders nothing. */ -}}
{{- $level := "(?i:off|error|warn|info|debug|trace)" }}
{{- range splitList "," .Values.log.level }}
{{- /* An unknown level would be parsed as a log target, which would disable logging. */ -}}
{{- if not (regexMatch (printf "^([A-Za-z_][A-Za-z0-9_:]*=)?%s$" $level) .) }}
{{- fail (printf "log.level contains the invalid entry %q: use off, error, warn, info, debug or trace, or a list such as info,holdfast_reconciler=debug" .) }}
{{- end }}
{{- end }}
{{- range $kind := list "requests" "limits" }}
{{- $memory := dig $kind "memory" nil (default dict $.Values.resources) }}
{{- if not (kindIs "invalid" $memory) }}
{{- $text := kindIs "string" $memory | ternary $memory (printf "%d" (int64 $memory)) }}
{{- /* At least 16Mi. A value without a unit is in bytes, and the suffix m means thousandths of a byte. */ -}}
{{- if not (regexMatch "^([0-9]{8,}|[0-9]{5,}(Ki|k)|(1[6-9]|[2-9][0-9]|[0-9]{3,})(\\.[0-9]+)?(Mi|M)|[0-9]*[1-9][0-9]*(\\.[0-9]+)?(Gi|G)|0?\\.[1-9][0-9]*(Gi|G))$" $text) }}
{{- fail (printf "resources.%s.memory is %q: use a size of at least 16Mi with a unit, such as 256Mi or 1Gi" $kind $text) }}
{{- end }}
{{- end }}
{{- end }}
{{- $wanted := include "holdfast.minAvailable" . }}
{{- $replicas := int .Values.replicas }}
{{- if $wanted }}
{{- $least := int $wanted }}
{{- if hasSuffix "%" $wanted }}
{{- /* Kubernetes rounds up. */ -}}
{{- $least = div (add (mul (trimSuffix "%" $wanted | int) $replicas) 99) 100 | int }}
{{- end }}
{{- if ge $least $replicas }}
{{- fail (printf "podDisruptionBudget.minAvailable is %s, which covers all %d replicas and would block Node drains: set it to at most %d, or add replicas" $wanted $replicas (sub $replicas 1)) }}
{{- end }}
{{- end }}
{{- $issuer := .Values.certs.certManager.issuerRef }}
{{- if $issuer }}
{{- if ne .Values.certs.source "cert-manager" }}
{{- fail (printf "certs.certManager.issuerRef is set, but certs.source is %s, which ignores it: set certs.source to cert-manager, or remove the issuerRef" .Values.certs.source) }}
{{- end }}
{{- if not $issuer.name }}
{{- fail "certs.certManager.issuerRef has no name: set the name of the issuer, or leave issuerRef empty to let the chart create a CA" }}
{{- end }}
{{- $own := eq (default "cert-manager.io" $issuer.group) "cert-manager.io" }}
{{- if and $own (not (has (default "Issuer" $issuer.kind) (list "Issuer" "ClusterIssuer"))) }}
{{- fail (printf "certs.certManager.issuerRef.kind is %s, which is not a cert-manager kind: use Issuer or ClusterIssuer, or set the group of an external issuer" $issuer.kind) }}
{{- end }}
{{- end }}
