variables: {keep: 1h}

pools:
  yard: {shards: 1, retention: {age: 7d, max_bytes: 100MB}}  # tracks and verdicts
  yard/cams: {shards: 4, retention: {age: ${keep}, max_bytes: 1GB}}
  yard/sensors: {shards: 1, lateness: 2s, retention: {age: 7d, max_bytes: 10MB}}

lambdas:
  track: {file: track.py, config: {warm_celsius: 28}}
  guard: {file: guard.py, wait_for: [yard/sensors/]}
