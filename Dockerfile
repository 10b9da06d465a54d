# An image with the command and the manual: docker build --tag stormglass .
FROM rust:1.95.0-bookworm AS build
# `--build-arg FEATURES=containers` leaves out the built-in systems, which take most of the time.
ARG FEATURES=containers,systems
WORKDIR /source
COPY . .
RUN cargo install --locked --path scenarios --no-default-features --features "$FEATURES" --root /installed

FROM debian:bookworm-slim
COPY --from=build /installed/bin/stormglass /usr/local/bin/
COPY LICENSE-APACHE LICENSE-MIT README.md /usr/local/share/stormglass/
COPY docs /usr/local/share/stormglass/docs
WORKDIR /project
ENTRYPOINT ["stormglass"]
