# An image with the command and the manual: docker build --tag stormglass .
FROM rust:1.95.0-bookworm AS build
# `--build-arg FEATURES=containers` leaves out the built-in systems, which take most of the time.
ARG FEATURES=containers,systems
WORKDIR /source
COPY . .
RUN cargo install --locked --path scenarios --no-default-features --features "$FEATURES" --root /installed

FROM debian:bookworm-slim
# The example adapters need Python. Without tini, the command would be process 1, which ignores Ctrl-C and SIGTERM.
RUN apt-get update && apt-get install -y --no-install-recommends python3 tini && rm -rf /var/lib/apt/lists/*
COPY --from=build /installed/bin/stormglass /usr/local/bin/
COPY LICENSE-APACHE LICENSE-MIT README.md /usr/local/share/stormglass/
COPY docs /usr/local/share/stormglass/docs
WORKDIR /project
ENTRYPOINT ["tini", "--", "stormglass"]
