# Scrapes three nodes and a gateway. The host names are those of deploy/compose/compose.yaml; replace them with yours.
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # The --health address of every node.
  - job_name: sluice-node
    static_configs:
      - targets: ["node1:7080", "node2:7080", "node3:7080"]

  # The HTTP address of every gateway, not that of a load balancer.
  - job_name: sluice-gateway
    # With tokens, use a file token with the role "metrics", because it works without a quorum:
    # authorization: {credentials_file: /etc/prometheus/sluice.token}
    static_configs:
      - targets: ["gateway:8080"]
