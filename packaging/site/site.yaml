# What the service sluice-site applies and runs. After an edit: systemctl reload sluice-site
# Set SLUICE_URL, SLUICE_TOKEN, and OPTIONS for "sluice run", in @SYSCONFDIR@/sluice/site.env, with mode 600.
# Paths start at this folder. Only root and the user "sluice-site" should be able to read passwords.

# Each site that shares a cluster needs a name of its own.
name: site

pools:
#  cams: {retention: {age: 7d}}

cameras:
#  cams/gate: {source: "rtsp://admin@gate.example/main", password_file: gate.password}

mqtt:
#  barn: {broker: "mqtt://broker.example", prefix: farm/, subscribe: ["tele/#"]}

backups:
#  nightly: {to: /var/lib/sluice-backups/nightly, at: "02:30", keep: 4}
