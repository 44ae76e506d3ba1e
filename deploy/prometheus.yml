# Prometheus for the cluster of docker-compose.yml (profile `monitoring`). For a cluster of your own, list the HTTP port
# (port + 1000) of every node and S3 gateway. Use one job per cluster: alerts and dashboards identify a cluster by its job.

global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  - job_name: holdfast
    static_configs:
      - targets: ['m1:8401', 'm2:8402', 'm3:8403']
      - targets: ['s1:8411', 's2:8412', 's3:8413', 's4:8414']
      - targets: ['gateway:8480']
        # HoldfastGatewayDown finds the gateways by this label. On several machines, also give each gateway the label
        # `machine`, with the name from `holdfast gateway ls`, so that a dead machine raises one alert.
        labels:
          service: s3
