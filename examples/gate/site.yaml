name: gate

variables:
  front: rtsp://front.example/main
  top: rtsp://top.example/main
  broker: mqtt://broker.example
  webhook: https://example.com/alerts
  backups: backups
  zone: Europe/Berlin
  report_at: "06:00"

pools:
  gate: {shards: 1, retention: {age: 1y}}  # weighings, alerts and reports
  gate/cams: {shards: 2, lateness: 2s, retention: {age: 1d, max_bytes: 20GB}}
  bridges: {shards: 1, retention: {count: 10}}
  notices: {shards: 1, retention: {age: 30d}}

cameras:
  gate/cams/front: {source: "${front}"}
  gate/cams/top: {source: "${top}"}

mqtt:
  scale: {broker: "${broker}", prefix: gate/devices/, subscribe: scale, time_field: time}

expectations:
  /: {notify: notices/}

lambdas:
  weigh: {file: weigh.py, wait_for: [gate/cams/], config: {limit_kg: 40000}}
  report: {file: report.py, config: {at: "${report_at}", zone: "${zone}"}}
  notify: {file: notify.py, network: true, retry_ms: 1h, config: {webhook: "${webhook}"}}

backups:
  nightly: {to: "${backups}", at: "02:30", time_zone: "${zone}", keep: 4}
