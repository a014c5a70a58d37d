# The image that Cross.toml names. make-image builds it.
FROM debian:bookworm-slim
COPY install /tmp/install
RUN /tmp/install && rm -rf /tmp/install /var/lib/apt/lists/*
