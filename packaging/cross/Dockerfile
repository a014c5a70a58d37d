# The image that Cross.toml names, for those who have a registry: docker build --tag rusty-kv-cross:bookworm-3 packaging/cross
# `cargo xtask cross` makes the same without one.
FROM debian:bookworm
COPY install /tmp/install
RUN /tmp/install && rm -rf /tmp/install /var/lib/apt/lists/*
