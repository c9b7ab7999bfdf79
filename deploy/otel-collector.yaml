# OpenTelemetry Collector configuration for Facteur; see docs/operate/monitoring.md.
#
#   otelcol --config deploy/otel-collector.yaml

receivers:
  # Unencrypted and unauthenticated. In a container, or to serve a private network, set OTLP_HOST=0.0.0.0.
  otlp:
    protocols:
      grpc:
        endpoint: ${env:OTLP_HOST:-localhost}:4317
      http:
        endpoint: ${env:OTLP_HOST:-localhost}:4318

processors:
  memory_limiter:
    check_interval: 1s
    limit_mib: 512

exporters:
  # Prints what the collector receives. To forward it instead, replace `debug` with `otlp_http` here and in the
  # pipelines. Before version 0.144, that exporter is named `otlphttp`.
  debug:
    verbosity: normal
  # otlp_http:
  #   endpoint: https://otlp.example.org
  #   sending_queue:
  #     batch: {}

service:
  pipelines:
    traces:
      receivers: [otlp]
      processors: [memory_limiter]
      exporters: [debug]
    metrics:
      receivers: [otlp]
      processors: [memory_limiter]
      exporters: [debug]
    logs:
      receivers: [otlp]
      processors: [memory_limiter]
      exporters: [debug]
