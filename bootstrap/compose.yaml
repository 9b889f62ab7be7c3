# docker compose -f bootstrap/compose.yaml up --build --detach
services:
  bootstrap:
    build:
      context: ..
      dockerfile: bootstrap/Containerfile
    restart: unless-stopped
    init: true
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    mem_limit: 512m
    ports:
      - "4001:4001"
      - "4001:4001/udp" # STUN
    environment:
      # The address that peers dial. By default it is the container's own, which is unreachable from outside.
      MURMUR_ANNOUNCE: ${MURMUR_ANNOUNCE:?set it to the public address, such as /dns4/murmur.example.org/tcp/4001}
    volumes:
      - identity:/data

volumes:
  identity:
