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
  gate: {shards: 1, retention: {age: 1y}}  # weighings and reports
  gate/cams: {shards: 2, lateness: 2s, retention: {age: 1d, max_bytes: 20GB}}
  bridges: {shards: 1, retention: {count: 10}}
  notices: {shards: 1, retention: {age: 30d}}
  evidence: {shards: 1, retention: {ttl: 1y}}

cameras:
  gate/cams/front: {source: "${front}"}
  gate/cams/top: {source: "${top}"}

mqtt:
  scale: {broker: "${broker}", prefix: gate/devices/, subscribe: scale, time_field: time}

expectations:
  /: {notify: notices/}

lambdas:
  weigh: {file: weigh.py, wait_for: [gate/cams/]}
  report: {file: report.py, config: {at: "${report_at}", zone: "${zone}"}}

alerts:
  overweight: {watch: gate/devices/scale, member: kg, above: 40000, keep: {gate/cams/: 5s}, webhook: "${webhook}"}
  silent: {watch: notices/, member: state, equals: silent, webhook: "${webhook}"}

backups:
  nightly: {to: "${backups}", at: "02:30", time_zone: "${zone}", keep: 4}
