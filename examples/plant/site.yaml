name: plant

variables:
  webhook: https://example.com/page
  backups: backups

pools:
  vib: {retention: {age: 60d, max_bytes: 20GB}}
  features: {retention: {age: 1y}}
  scores: {retention: {age: 1y}}
  models: {retention: {count: 10}}
  notices: {retention: {age: 30d}}
  evidence: {retention: {ttl: 2y}}

objects:
  models/bearing.json: bearing.json

lambdas:
  features: features.c
  score: score.py

expectations:
  vib: {every: 5s, notify: notices/}

alerts:
  bearing:
    watch: scores/
    member: score
    above: 0.8
    for: 1s
    cooldown: 10m
    keep: {vib/*: 2s}
    webhook: "${webhook}"
  silent: {watch: notices/, member: state, equals: silent, webhook: "${webhook}"}

backups:
  nightly: {to: "${backups}", at: "02:30", time_zone: UTC, keep: 4}
