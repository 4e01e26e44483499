# What the service "site" applies and runs. Paths start at this folder, whose files user 10001 must be able to read.

# Each site that shares a cluster needs a name of its own.
name: site

pools:
#  cams: {retention: {age: 7d}}

cameras:
#  cams/gate: {source: "rtsp://admin@gate.example/main", password_file: gate.password}

mqtt:
#  barn: {broker: "mqtt://broker", prefix: farm/, subscribe: ["tele/#"]}

backups:
#  nightly: {to: /var/lib/sluice-backups/nightly, at: "02:30", time_zone: Europe/Berlin, keep: 4}
