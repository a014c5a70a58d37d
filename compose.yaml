# Three nodes on one machine, for a first look. Load the image first; see docs/containers.md.
#
#   docker compose up --detach      starts the nodes
#   docker compose run --rm page    prints a link to the web page, where you can upload pictures
#   docker compose down             stops the nodes; --volumes also deletes the data
#
# The cluster is open: every user of this machine can reach port 50051 of the containers, and read and change everything
# there. Do not publish that port. The published HTTP ports need an access key.

x-container: &container
  image: ${RUSTY_KV_IMAGE:-rusty-kv:0.11.0}
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *container
  stop_grace_period: 20s
  healthcheck:
    interval: 5s
  environment:
    # For `docker compose exec node1 rusty-kv ...`.
    RUSTY_KV_ADDR: 127.0.0.1

# The peers are names, because a container may have another address after each start.
services:
  node1:
    <<: *node
    command: --name node1 --insecure --peers node2,node3
    ports: ["127.0.0.1:50081:50080"]
    volumes: ["node1:/var/lib/rusty-kv"]

  node2:
    <<: *node
    command: --name node2 --insecure --peers node1,node3
    ports: ["127.0.0.1:50082:50080"]
    volumes: ["node2:/var/lib/rusty-kv"]

  node3:
    <<: *node
    command: --name node3 --insecure --peers node1,node2
    ports: ["127.0.0.1:50083:50080"]
    volumes: ["node3:/var/lib/rusty-kv"]

  # Creates the bucket `photos` and an access key, unless they exist. `rusty-kv page` knows only the addresses of the
  # containers, so its link gets a published port instead.
  page:
    <<: *container
    profiles: [page]
    depends_on: [node1, node2, node3]
    healthcheck:
      disable: true
    environment:
      RUSTY_KV_ADDR: node1,node2,node3
    entrypoint:
      - sh
      - -ec
      - |
        rusty-kv --quiet wait --ready --timeout 2m
        rusty-kv --quiet bucket create photos
        keys=$$(rusty-kv --quiet key list)
        echo "$$keys" | grep -qw first-look || rusty-kv --quiet key new first-look --allow-http >/dev/null
        link=$$(rusty-kv --quiet page --key first-look)
        echo "http://127.0.0.1:50081/#$${link#*#}"

volumes:
  node1:
  node2:
  node3:
