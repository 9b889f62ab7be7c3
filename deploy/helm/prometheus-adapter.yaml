# Values for the prometheus-adapter chart: publishes the two metrics that murmur's autoscaler reads.
rules:
  custom:
    - name: { as: murmur_serve_waiting }
      seriesQuery: murmur_serve_waiting
      metricsQuery: max(avg_over_time(<<.Series>>{<<.LabelMatchers>>}[2m])) by (<<.GroupBy>>)
      resources: &pods
        overrides:
          namespace: { resource: namespace }
          pod: { resource: pod }
    - name: { as: murmur_serve_first_token_p95_seconds }
      seriesQuery: murmur_serve_first_token_seconds{quantile="0.95"}
      metricsQuery: max(<<.Series>>{quantile="0.95",<<.LabelMatchers>>}) by (<<.GroupBy>>)
      resources: *pods
