# Loads kvorum.json into the Grafana of deploy/compose.yaml.
apiVersion: 1
providers:
  - { name: Kvorum, type: file, options: { path: /etc/grafana/dashboards } }
