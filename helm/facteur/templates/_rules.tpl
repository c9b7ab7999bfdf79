{{/* Adapts a rule file to this release: restricts every selector to the release's targets, states how many pods are
     wanted, and drops the excluded alerts. Arguments: root context, the file's text. */}}
{{- define "facteur.rules" -}}
{{- $root := index . 0 -}}
{{- $file := index . 1 | fromYaml -}}
{{- $values := $root.Values -}}
{{- $labels := dict "namespace" $root.Release.Namespace "job" $root.Release.Name -}}
{{- range $name, $value := $values.monitoring.rules.targetLabels }}{{ $_ := set $labels $name $value }}{{ end -}}
{{- $scope := printf "{namespace=%q, job=%q" $labels.namespace $labels.job -}}
{{- $proxies := $values.proxy.autoscaling.enabled | ternary $values.proxy.autoscaling.minReplicas $values.proxy.replicas -}}
{{- $wanted := dict "storage" $values.storage.replicas "proxy" (empty $values.tls.clusterSecret | ternary 1 $proxies) -}}
{{- $excluded := $values.monitoring.rules.exclude | default list -}}
{{- $unknown := $excluded -}}
{{- range $group := $file.groups -}}
{{- $kept := list -}}
{{- range $rule := $group.rules -}}
{{- if eq (default "" $rule.record) "job:facteur_processes:wanted" -}}
{{- $_ := set $rule "expr" (printf "vector(%d)" (get $wanted $rule.labels.role | int)) -}}
{{- $_ := merge $rule.labels $labels -}}
{{- else -}}
{{- /* Append the scope to every metric name, then join it with the matchers that follow. */ -}}
{{- $scoped := regexReplaceAll `\b(up|facteur_[\w:]+)\b` $rule.expr (printf "${1}%s}" $scope) -}}
{{- $_ := set $rule "expr" (replace (printf "%s}{" $scope) (printf "%s, " $scope) $scoped) -}}
{{- end -}}
{{- if has $rule.alert $excluded -}}
{{- $unknown = without $unknown $rule.alert -}}
{{- else -}}
{{- $kept = append $kept $rule -}}
{{- end -}}
{{- end -}}
{{- $_ := set $group "rules" $kept -}}
{{- end -}}
{{- with $unknown -}}
{{- fail (printf "monitoring.rules.exclude: there is no alert %s: use the names in docs/operate/monitoring.md" (first .)) -}}
{{- end -}}
{{- toYaml $file -}}
{{- end -}}
