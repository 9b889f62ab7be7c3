# Rules for Prometheus, on the metrics of docs/reference/metrics.md. `promtool check rules prometheus-alerts.yaml` reads them.
groups:
  - name: murmuration
    rules:
      - alert: MurmurLossStagnating
        expr: murmur_swarm_loss_nats > 0.998 * (murmur_swarm_loss_nats offset 1h) and murmur_swarm_tokens_per_second > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The mean training loss has fallen by less than 0.2% within an hour.
      - alert: MurmurStalenessHigh
        expr: murmur_peer_staleness_steps > 100
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.name }} exchanges {{ $value }} local steps late."
          description: Set the bound to that of the run, averaging.staleness.bound or averaging.every.
      - alert: MurmurExchangesFailing
        expr: murmur_swarm_exchange_success_ratio < 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Only {{ $value | humanizePercentage }} of the recent exchanges came to pass."
      - alert: MurmurRoundTripSlow
        expr: murmur_alerts{kind="round-trip-slow"} > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} peers take longer than half of averaging.timeout for an exchange."
      - alert: MurmurMemoryHigh
        expr: murmur_peer_memory_used_ratio > 0.9
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the memory of {{ $labels.name }} is in use."
      - alert: MurmurPeerLost
        expr: murmur_peer_up == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.name }} vanished without announcing it and is not back."
      - alert: MurmurConsensusDistanceGrowing
        expr: murmur_swarm_consensus_distance > 1.5 * (murmur_swarm_consensus_distance offset 1h)
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: The peers' parameters have drifted apart by half within an hour.
      - alert: MurmurLossDiverged
        expr: murmur_alerts{kind="loss-diverged"} > 0
        labels: { severity: critical }
        annotations:
          summary: "The loss of {{ $value }} peers is not finite."
