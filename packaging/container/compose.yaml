# Three nodes on one machine, for tests of programs that use runlog:
#
#   docker compose -f packaging/container/compose.yaml up --wait
#
# Programs on this machine use http://127.0.0.1:4437, 4438 and 4439. Programs in other containers of this project use
# http://n1:4437, http://n2:4437 and http://n3:4437. There is no access control, so the ports are open to this machine only.
# --check-origins keeps out the sites that its browser visits.

name: runlog

x-node: &node
  # No image name: each service gets its own. Builds that write the same name at the same time fail.
  build:
    context: ../..
    dockerfile: packaging/container/Containerfile
  restart: unless-stopped
  stop_grace_period: 40s
  read_only: true
  tmpfs: ["/tmp:mode=1777"]
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  ulimits:
    nofile: 65536
  healthcheck:
    test: ["CMD", "/usr/bin/runlog", "ready"]
    interval: 5s
    timeout: 5s
    start_period: 5m
    start_interval: 1s

x-environment: &environment
  RUNLOG_BOOTSTRAP: n1=n1:5437@n1:4437,n2=n2:5437@n2:4437,n3=n3:5437@n3:4437

services:
  n1:
    <<: *node
    environment: *environment
    command: [serve, --id=n1, --data=/var/lib/runlog, "--http=0.0.0.0:4437", "--raft=0.0.0.0:5437", --insecure, --check-origins]
    ports: ["127.0.0.1:4437:4437"]
    volumes: ["n1:/var/lib/runlog"]
  n2:
    <<: *node
    environment: *environment
    command: [serve, --id=n2, --data=/var/lib/runlog, "--http=0.0.0.0:4437", "--raft=0.0.0.0:5437", --insecure, --check-origins]
    ports: ["127.0.0.1:4438:4437"]
    volumes: ["n2:/var/lib/runlog"]
  n3:
    <<: *node
    environment: *environment
    command: [serve, --id=n3, --data=/var/lib/runlog, "--http=0.0.0.0:4437", "--raft=0.0.0.0:5437", --insecure, --check-origins]
    ports: ["127.0.0.1:4439:4437"]
    volumes: ["n3:/var/lib/runlog"]

volumes:
  n1:
  n2:
  n3:
