# Traefik 3 in front of three runlog nodes. This is its dynamic configuration. Start it with:
#
#   traefik --providers.file.filename=traefik.yml --entryPoints.web.address=:80 --entryPoints.web.transport.respondingTimeouts.readTimeout=0
#
# Without the last flag, Traefik cuts the long request of a busy host off after 60 s.
http:
  routers:
    runlog:
      rule: PathPrefix(`/`)
      service: runlog
  services:
    runlog:
      loadBalancer:
        servers:
          - url: http://10.0.0.1:4437
          - url: http://10.0.0.2:4437
          - url: http://10.0.0.3:4437
        healthCheck:
          path: /readyz
          interval: 1s
          timeout: 2s
