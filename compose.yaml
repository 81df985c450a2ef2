# A cluster of three members for development: see docs/guides/docker.md.
# It has neither TLS nor passwords, so its ports are published only on the host's loopback address.
name: keel

x-member: &member
  build: .
  command:
    - keeld
    - --data-dir=/var/lib/keel/data
    - --listen-client-urls=http://0.0.0.0:2379
    - --listen-peer-urls=http://0.0.0.0:2380
    # Members know each other by name, because a container may get another address at each start.
    - --initial-cluster=keel1=http://keel1:2380,keel2=http://keel2:2380,keel3=http://keel3:2380
    - --insecure
  restart: unless-stopped
  # Before it exits, a member transfers the leadership and syncs its data.
  stop_grace_period: 60s

x-environment: &environment
  KEELCTL_ENDPOINTS: keel1:2379,keel2:2379,keel3:2379

# Each member advertises its port on the host, so that a client there finds all members from any one.
services:
  keel1:
    <<: *member
    environment:
      <<: *environment
      KEEL_NAME: keel1
      KEEL_INITIAL_ADVERTISE_PEER_URLS: http://keel1:2380
      KEEL_ADVERTISE_CLIENT_URLS: http://127.0.0.1:2379
    ports: ["127.0.0.1:2379:2379"]
    volumes: ["keel1:/var/lib/keel"]

  keel2:
    <<: *member
    environment:
      <<: *environment
      KEEL_NAME: keel2
      KEEL_INITIAL_ADVERTISE_PEER_URLS: http://keel2:2380
      KEEL_ADVERTISE_CLIENT_URLS: http://127.0.0.1:22379
    ports: ["127.0.0.1:22379:2379"]
    volumes: ["keel2:/var/lib/keel"]

  keel3:
    <<: *member
    environment:
      <<: *environment
      KEEL_NAME: keel3
      KEEL_INITIAL_ADVERTISE_PEER_URLS: http://keel3:2380
      KEEL_ADVERTISE_CLIENT_URLS: http://127.0.0.1:32379
    ports: ["127.0.0.1:32379:2379"]
    volumes: ["keel3:/var/lib/keel"]

volumes:
  keel1:
  keel2:
  keel3:
