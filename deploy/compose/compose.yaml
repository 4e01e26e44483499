# Three core nodes and a gateway on one machine:
#
#   docker compose -f deploy/compose/compose.yaml up --build --wait
#   curl -T README.md http://127.0.0.1:8080/v1/objects/docs/readme
#
# A fourth node joins the three, and gets its share of the shards, with
#
#   docker compose -f deploy/compose/compose.yaml --profile more up --wait
#
# Further ones are written like node4: a number and a volume of their own, and the name under which the others reach them.
#
# --profile edge adds a farm: an MQTT broker, a bridge, and a store of one node that mirrors its data to this cluster.
#
# --profile site applies and runs site/site.yaml, or that of the folder that SLUICE_SITE names.
#
# --profile cameras records the cameras of cameras/cameras.conf, or of the folder that SLUICE_CAMERAS names.
#
# Ports are published to this machine alone. The gateway has no tokens, and says so with --insecure: beyond a machine of
# one's own, give it --tokens and TLS, or put it behind a proxy that does.
name: sluice

x-node: &node
  image: localhost/sluice
  pull_policy: never # node1 builds it
  command: ["sluiced"]
  restart: unless-stopped
  init: true
  stop_grace_period: 30s
  networks: [fabric]
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  ulimits:
    nofile: {soft: 20000, hard: 20000}
  healthcheck:
    test: ["CMD", "curl", "-fsS", "-o", "/dev/null", "http://127.0.0.1:7080/readyz"]
    interval: 5s
    timeout: 3s
    retries: 3
    start_period: 60s

x-environment: &environment
  SLUICE_DATA: /var/lib/sluice
  SLUICE_LISTEN: tcp:0.0.0.0:7000
  SLUICE_INSECURE: "yes" # no TLS: only the nodes and the gateway are on the network fabric
  SLUICE_PEERS: 1=tcp:node1:7000,2=tcp:node2:7000,3=tcp:node3:7000
  SLUICE_HEALTH: 0.0.0.0:7080
  SLUICE_CLUSTER_NAME: compose
  # Written once the cluster exists. It outlives a data volume, so a node with a new volume never founds a second cluster.
  SLUICE_BOOTSTRAP_MARKER: /var/lib/sluice-state/founded
  # How long a node waits for a silent leader. It starts at the first value, and delays raise it up to the second.
  SLUICE_PEER_TIMEOUT_MS: ${SLUICE_PEER_TIMEOUT_MS:-} # default: 60
  SLUICE_PEER_TIMEOUT_MAX_MS: ${SLUICE_PEER_TIMEOUT_MAX_MS:-} # default: 3000
  # The absence after which a node's replicas move to a spare node, or never.
  SLUICE_REPLACE_AFTER: ${SLUICE_REPLACE_AFTER:-} # default: 15m, but never in some clusters that 0.1.0 founded
  SLUICE_LOG_FORMAT: ${SLUICE_LOG_FORMAT:-} # text (default) or json
  SLUICE_LAMBDA_CAPS: ${SLUICE_LAMBDA_CAPS:-} # such as network=yes, which also needs SLUICE_FABRIC_INTERNAL=false
  SLUICE_ALLOW_COMPILER: "yes" # lambdas may be uploaded as C source
  SLUICE_ALLOW_INPROCESS: "yes" # an upload may ask to run without a sandbox; "no" refuses that

services:
  node1:
    <<: *node
    build:
      context: ../..
      dockerfile: Dockerfile
    environment: {<<: *environment, SLUICE_ID: "1"}
    volumes: ["node1:/var/lib/sluice", "state:/var/lib/sluice-state"]

  node2:
    <<: *node
    environment: {<<: *environment, SLUICE_ID: "2"}
    volumes: ["node2:/var/lib/sluice", "state:/var/lib/sluice-state"]
    depends_on: {node1: {condition: service_started}} # node1 builds the image

  node3:
    <<: *node
    environment: {<<: *environment, SLUICE_ID: "3"}
    volumes: ["node3:/var/lib/sluice", "state:/var/lib/sluice-state"]
    depends_on: {node1: {condition: service_started}}

  # None of SLUICE_PEERS, which began the cluster: it joins them.
  node4:
    <<: *node
    profiles: [more]
    environment: {<<: *environment, SLUICE_ID: "4", SLUICE_ADVERTISE: "tcp:node4:7000"}
    volumes: ["node4:/var/lib/sluice", "state:/var/lib/sluice-state"]
    depends_on: {node1: {condition: service_healthy}}

  # A compute node: it holds no replicas, and runs the lambdas that select it (sluice lambda put --selector compute).
  node5:
    <<: *node
    profiles: [compute]
    environment:
      {<<: *environment, SLUICE_ID: "5", SLUICE_ADVERTISE: "tcp:node5:7000", SLUICE_ROLE: compute, SLUICE_LABELS: compute=yes}
    volumes: ["node5:/var/lib/sluice", "state:/var/lib/sluice-state"]
    depends_on: {node1: {condition: service_healthy}}

  gateway:
    <<: *node
    command:
      - sluice-gateway
      - --listen=0.0.0.0:8080
      - --grpc=0.0.0.0:8081
      - --nodes=tcp:node1:7000,tcp:node2:7000,tcp:node3:7000
      - --insecure
      - --audit-log=-
    environment:
      SLUICE_GATEWAY_LOG_FORMAT: ${SLUICE_LOG_FORMAT:-}
    ports:
      - 127.0.0.1:8080:8080
      - 127.0.0.1:8081:8081
    networks: [fabric, outside]
    healthcheck:
      test: ["CMD", "curl", "-fsS", "-o", "/dev/null", "http://127.0.0.1:8080/readyz"]
      interval: 5s
      timeout: 3s
      retries: 3
      start_period: 60s
    depends_on: # any two of the nodes are enough to serve; all three are waited for once, at the start
      node1: {condition: service_healthy}
      node2: {condition: service_healthy}
      node3: {condition: service_healthy}

  site:
    <<: *node
    profiles: [site]
    command: [sluice, run, site.yaml]
    working_dir: /etc/sluice/site
    environment: {SLUICE_URL: "http://gateway:8080"}
    volumes: ["${SLUICE_SITE:-./site}:/etc/sluice/site:ro", "backups:/var/lib/sluice-backups"]
    networks: [outside, farm]
    healthcheck: {disable: true} # it has no port; the gateway reports its inputs
    depends_on: {gateway: {condition: service_healthy}}

  cameras:
    <<: *node
    profiles: [cameras]
    command: [sluice, bridge, camera, --config=cameras.conf, "--metrics=0.0.0.0:9554"]
    working_dir: /etc/sluice/cameras
    environment: {SLUICE_URL: "http://gateway:8080"}
    volumes: ["${SLUICE_CAMERAS:-./cameras}:/etc/sluice/cameras:ro"]
    networks: [outside]
    healthcheck:
      test: ["CMD", "curl", "-fsS", "-o", "/dev/null", "http://127.0.0.1:9554/metrics"]
      interval: 5s
      timeout: 3s
      start_period: 60s
    depends_on: {gateway: {condition: service_healthy}}

  # The farm: broker -> bridge -> edge -> mirror -> gateway. The cluster above is its cloud.
  broker:
    <<: *node
    profiles: [edge]
    image: localhost/sluice-broker
    build: {context: ., dockerfile: broker.Dockerfile}
    command: [mosquitto, -c, /etc/mosquitto/mosquitto.conf]
    volumes: ["broker:/var/lib/mosquitto"]
    ports: ["127.0.0.1:1883:1883"]
    networks: [farm]
    healthcheck:
      test: ["CMD", "mosquitto_sub", "-h", "127.0.0.1", "-t", "health", "-E"]
      interval: 5s
      timeout: 3s

  edge:
    <<: *node
    profiles: [edge]
    command: [sluice, up, --data=/var/lib/sluice, "--http=0.0.0.0:8080", "--grpc=0.0.0.0:8081", --insecure]
    volumes: ["edge:/var/lib/sluice"]
    ports: ["127.0.0.1:8090:8080"]
    networks: [farm, outside]
    healthcheck:
      test: ["CMD", "curl", "-fsS", "-o", "/dev/null", "http://127.0.0.1:8080/readyz"]
      interval: 5s
      timeout: 3s
      start_period: 60s
    depends_on: {node1: {condition: service_started}} # node1 builds the image

  # Adds the mirror and exits. The edge then keeps and runs it.
  add-mirror:
    <<: *node
    profiles: [edge]
    command: [sluice, mirror, add, cloud, --prefix=farm/, "--to=http://gateway:8080", --into=sites/a/]
    environment: {SLUICE_URL: "http://edge:8080"}
    restart: "no"
    networks: [farm]
    healthcheck: {disable: true}
    depends_on:
      edge: {condition: service_healthy}
      gateway: {condition: service_healthy}

  bridge:
    <<: *node
    profiles: [edge]
    command:
      [sluice, bridge, mqtt, barn, "--broker=mqtt://broker", --prefix=farm/, "--subscribe=#", --time-field=time,
       --publish=farm/commands/, --retain]
    environment: {SLUICE_URL: "http://edge:8080"}
    networks: [farm]
    healthcheck: # both exist once the bridge has begun; from then on, messages and changes wait for it
      test: ["CMD", "curl", "-fsSI", "--fail-early", "http://edge:8080/v1/objects/bridges/barn/{subscriptions,cursor}"]
      interval: 5s
      timeout: 3s
      start_period: 60s
    depends_on:
      broker: {condition: service_healthy}
      add-mirror: {condition: service_completed_successfully}

volumes:
  node1:
  node2:
  node3:
  node4:
  node5:
  state:
  backups:
  broker:
  edge:

networks:
  fabric:
    internal: ${SLUICE_FABRIC_INTERNAL:-true} # false gives the nodes, and so their lambdas, a route to other machines
  outside:
  farm:
