{{/* The TCP port of a URL or of `host:port`. Empty if it has none, as a file or a Unix socket does. */}}
{{- define "facteur.port" -}}
{{- $address := toString . | trim | lower -}}
{{- $defaults := dict "http" 80 "https" 443 "ldap" 389 "ldaps" 636 "postgres" 5432 "postgresql" 5432 "mysql" 3306 "mariadb" 3306 -}}
{{- $host := regexReplaceAll "^([a-z]+://)?([^/?#]*@)?([^/?#]*).*$" $address "${3}" -}}
{{- regexFind ":[0-9]+$" $host | trimPrefix ":" | default (get $defaults (splitList "://" $address | first)) -}}
{{- end -}}

{{/* The addresses that storage nodes connect to, as a JSON object of lists by service. A list in the settings may also be
     comma-separated text. Argument: the settings. */}}
{{- define "facteur.storageEndpoints" -}}
{{- $oauth := list (dig "oauth" "keys_url" "" .) (dig "oauth" "introspection_url" "" .) -}}
{{- if dig "console" "client_id" "" . -}}
{{- $oauth = append $oauth (dig "oauth" "issuer" "" .) -}}
{{- end -}}
{{- range include "facteur.words" (dig "oauth" "other_issuers" "" .) | splitList "," -}}
{{- $oauth = append $oauth (regexSplit "=" . 2 | last) -}}
{{- end -}}
{{- $endpoints := dict
  "smarthost" (list (dig "submission" "smarthost" "" .))
  "rspamd" (list (dig "rspamd" "url" "" .))
  "webhook" (list (dig "webhook" "url" "" .))
  "oauth" $oauth
  "ldap" (include "facteur.words" (dig "ldap" "urls" "" .) | splitList ",")
  "sql" (prepend (include "facteur.words" (dig "sql" "fallback_hosts" "" .) | splitList ",") (dig "sql" "url" "" .)) -}}
{{- range $section := list "backup" "offload" -}}
{{- if hasPrefix "s3://" (dig $section "destination" "" $ | toString) -}}
{{- $_ := set $endpoints $section (list (dig $section "s3_endpoint" "" $ | default "https://amazonaws.com")) -}}
{{- end -}}
{{- end -}}
{{- toJson $endpoints -}}
{{- end -}}
